/** Measures the memory of the engine in a page. Import it before a store is opened. */

// The package does not expose the memory of its wasm, so capture it at the instantiation.
let memory;
for (const name of ['instantiate', 'instantiateStreaming']) {
  const instantiate = WebAssembly[name];
  WebAssembly[name] = async (...args) => {
    const result = await instantiate(...args);
    memory = (result.instance ?? result).exports.memory;
    return result;
  };
}

export const wasmBytes = () => memory.buffer.byteLength;
