/** Tells knip where programs start, so that `npm run check` finds unused files, exports and dependencies, and undeclared dependencies. */

import { readFileSync } from 'node:fs'
import type { KnipConfig } from 'knip'

/** The private packages that `service` and `ctl` contain, and what they import. */
const bundled = [
  'base',
  'backup',
  'ipfs',
  'ports',
  'rules',
  'config',
  'http',
  'gateway',
  'kubo-api',
  'discovery'
].flatMap((name) => {
  const manifest = JSON.parse(readFileSync(new URL(`../../packages/${name}/package.json`, import.meta.url), 'utf8'))
  return [manifest.name, ...Object.keys(manifest.devDependencies)]
})

/** The test runner selects these by their endings. */
const tests = 'test/**/*.{test,sim,e2e,bench}.ts'

export default {
  // A type in the signature of an export must be exported too.
  ignoreExportsUsedInFile: true,
  // Programs of the system, which tests and benchmarks run, and of the image, which the chart runs.
  ignoreBinaries: [
    'age-keygen',
    'dig',
    'dnsmasq',
    'getent',
    'openssl',
    'quorate-ctl',
    'rclone',
    'unshare',
    'wirefilter'
  ],
  // The other entries are commands that the manual gives, or files that a test or a build starts by their path.
  workspaces: {
    '.': {
      entry: [
        tests,
        'config/container/*.mjs',
        'config/helm/files/*.mjs',
        'test/tools/import-rules.mjs',
        'test/tools/screenshots.ts',
        'test/tools/runner/shared-process.ts',
        'test/attacks/support/forge-metric.ts',
        'test/surface/record.ts',
        'test/containers/{keep,load-process}.ts',
        'test/e2e/folders/make*.ts'
      ],
      // A test reads its script as text, and runs it in the browser.
      ignoreDependencies: ['axe-core']
    },
    'packages/*': { entry: [tests] },
    'packages/dashboard': { entry: ['src/main.tsx'] },
    'packages/manual': { entry: ['src/site.ts', 'src/browser/{page,search}.ts'] },
    'packages/ipfs': { entry: [tests, 'test/bench/fill.ts', 'src/edit/edit-thread.ts'] },
    'packages/raft': { entry: [tests, 'test/damage/run.ts'] },
    'packages/simulator': {
      entry: [tests, 'test/{exhaustive/run,gossip/scale,simulation/mutation-search,simulation/write-tables}.ts']
    },
    // The bundle cannot contain this native module, and loads it at run time.
    'packages/quorate': { entry: ['native-cipher.ts'], ignoreDependencies: ['classic-level'] },
    // The tarballs of these packages must declare what their bundled packages import.
    'packages/service': {
      entry: [tests, 'src/features/backups/scheduled/backup-process.ts'],
      ignoreDependencies: bundled
    },
    'packages/ctl': { entry: [tests, 'src/*/*-thread.ts'], ignoreDependencies: bundled }
  }
} satisfies KnipConfig
