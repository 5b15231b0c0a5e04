// Formats all source files, and applies the safe fixes of the linters.
import { heading, main, run } from './console.mjs';
import { npmBin } from './paths.mjs';
import { setup } from './setup.mjs';

if (import.meta.main) {
  await main(async () => {
    await setup(['format']);
    heading('Formatting');
    await run('rustfmt', 'cargo', ['fmt', '--all']);
    await run('biome', npmBin('biome'), ['check', '--write', '.']);
  });
}
