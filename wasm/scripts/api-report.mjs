// Compares the declarations of the built package with the reports in `wasm/api`, by API Extractor.
// After an intended change, `npm run api` writes them anew.
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { CompilerState, Extractor, ExtractorConfig } from '@microsoft/api-extractor';
import { PACKAGE_DIST, ROOT, TARGET } from '../../scripts/paths.mjs';

const manifest = join(PACKAGE_DIST, 'package.json');
const entries = Object.entries(JSON.parse(readFileSync(manifest, 'utf8')).exports).filter(([, { types }]) => types);
const files = entries.map(([, { types }]) => join(PACKAGE_DIST, types));

const configs = entries.map(([path], i) =>
  ExtractorConfig.prepare({
    packageJsonFullPath: manifest,
    configObject: {
      projectFolder: PACKAGE_DIST,
      mainEntryPointFilePath: files[i],
      compiler: {
        overrideTsconfig: { files, compilerOptions: { target: 'es2022', module: 'nodenext', skipLibCheck: true } },
      },
      newlineKind: 'lf',
      apiReport: {
        enabled: true,
        reportFileName: path === '.' ? 'core' : basename(path),
        reportFolder: join(ROOT, 'wasm', 'api'),
        reportTempFolder: join(TARGET, 'api'),
        // Options are part of the API, also where their types have no exported name. The other
        // entries would each repeat the whole store.
        includeForgottenExports: path === '.' || path === './testing',
      },
    },
  }),
);

const compilerState = CompilerState.create(configs[0], { additionalEntryPoints: files });
const localBuild = process.argv.includes('--write');
const results = configs.map((config) =>
  Extractor.invoke(config, { compilerState, localBuild, printApiReportDiff: !localBuild }),
);
process.exitCode = results.every(({ succeeded }) => succeeded) ? 0 : 1;
