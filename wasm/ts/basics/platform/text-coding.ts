/**
 * `TextDecoder` and `TextEncoder` for the whole package, the bindings of the engine included: the
 * bundle takes these instead of the global classes. Jest's simulated page has none, although Node
 * around it does.
 */
interface TextCodecs {
  TextDecoder: typeof TextDecoder;
  TextEncoder: typeof TextEncoder;
}

interface GlobalScope extends Partial<TextCodecs> {
  process?: { getBuiltinModule?(id: 'node:util'): TextCodecs };
}

const scope = globalThis as GlobalScope;
const codecs = scope.TextDecoder ? scope : scope.process?.getBuiltinModule?.('node:util');

const Decoder = codecs?.TextDecoder as typeof TextDecoder;
const Encoder = codecs?.TextEncoder as typeof TextEncoder;

export { Decoder as TextDecoder, Encoder as TextEncoder };
