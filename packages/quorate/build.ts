/**
 * Builds what the package `quorate` ships: the two programs, with all libraries in a few files, the web page and the manual. `npm pack` runs this first. The
 * test runner gives another folder for the result, because the end-to-end tests use the same programs.
 *
 * Only `classic-level` and `@node-rs/crc32` stay dependencies, because they contain native code. Without the bundle, npm would install hundreds of
 * packages, and a start would read more than a thousand files.
 */

import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildDashboard } from '@quorate/dashboard'
import { writeManual } from '@quorate/manual'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'

const root = fileURLToPath(new URL('../..', import.meta.url))
const own = fileURLToPath(new URL('.', import.meta.url))
const outdir = resolve(process.argv[2] ?? join(own, 'dist'))

/**
 * Modules of Node whose parts load when they are used. `import` of `node:http` reads all of its exports, of which `WebSocket` loads the implementation of
 * `fetch`: 60 ms and 14 MB in each thread. Fastify loads `node:http2`, which takes 13 MB, for an option that is not set.
 */
const lazyModules: Readonly<Record<string, string>> = {
  http: "module.exports = process.getBuiltinModule('node:http')",
  http2: `for (const name of ['createServer', 'createSecureServer']) {
    exports[name] = (...args) => process.getBuiltinModule('node:http2')[name](...args)
  }`,
  // Fastify loads them only for routes with a JSON schema, and there are none.
  '@fastify/ajv-compiler': '',
  '@fastify/fast-json-stringify-compiler': '',
  // The translations of zod's messages, which are half of its code.
  '../locales/index.js': ''
}
const lazy: Plugin = {
  name: 'lazy',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^(node:)?http2?$|^@fastify\/.*-compiler$/ }, ({ path }) => ({
      path: path.replace('node:', ''),
      namespace: 'lazy'
    }))
    onResolve({ filter: /\/locales\/index\.js$/ }, ({ path, importer }) =>
      /node_modules.zod\b/.test(importer) ? { path, namespace: 'lazy' } : undefined
    )
    onLoad({ filter: /.*/, namespace: 'lazy' }, ({ path }) => ({ contents: lazyModules[path] ?? '' }))
  }
}

/**
 * yargs imports two versions of `string-width`, which spend 30 ms on Unicode tables when they load. With this plugin they load only for text that is
 * not plain ASCII.
 */
const lazyWidth: Plugin = {
  name: 'lazy-width',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^string-width$/ }, ({ kind, resolveDir }) =>
      kind === 'import-statement' ? { path: relative(root, resolveDir), namespace: 'width' } : undefined
    )
    onLoad({ filter: /.*/, namespace: 'width' }, ({ path }) => ({
      contents: `export default (text, options) =>
        typeof text === 'string' && /^[ -~]*$/.test(text) ? text.length : require('string-width').default(text, options)`,
      resolveDir: join(root, path)
    }))
  }
}

const nativeCipher: Plugin = {
  name: 'native-cipher',
  setup({ onResolve }) {
    onResolve({ filter: /^@noble\/hashes\/scrypt\.js$/ }, ({ importer }) =>
      /age-encryption.dist.recipients\.js$/.test(importer) ? { path: join(own, 'native-cipher.ts') } : undefined
    )
    onResolve({ filter: /^@noble\/ciphers\/chacha\.js$/ }, ({ importer }) =>
      /age-encryption.dist.stream\.js$/.test(importer) ? { path: join(own, 'native-cipher.ts') } : undefined
    )
  }
}

/** Of `classic-level`, only the loader of its native code stays outside. So `package.json` must name the exact version that is in the bundle. */
const levelBinding: Plugin = {
  name: 'level-binding',
  setup({ onResolve }) {
    onResolve({ filter: /^\.\/binding$/ }, ({ importer }) =>
      /node_modules.classic-level\b/.test(importer) ? { path: 'classic-level/binding.js', external: true } : undefined
    )
  }
}

/** The two threads of a peer, whose code is one script each. `run-script.ts` says why, and starts them. */
const scripts = {
  service: 'packages/service/src/cli/run-process.ts',
  worker: 'packages/ipfs/src/embedded/thread/worker.ts'
}
/** Replaces the entry module of each script by a module that runs the script. */
const runScripts: Plugin = {
  name: 'run-scripts',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const [name] = Object.entries(scripts).find(([, file]) => join(root, file) === path) ?? []
      const contents = `import { runScript } from './run-script.ts'; await runScript('${name}')`
      return name === undefined ? undefined : { contents, resolveDir: own }
    })
  }
}
/** A script cannot contain `import`, so it gets everything outside the bundle from `require`. */
const requireOutside: Plugin = {
  name: 'require-outside',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^[^./]/ }, ({ path, kind }) => {
      if (!isBuiltin(path) && !external.includes(path)) return undefined
      return kind === 'require-call' ? { path, external: true } : { path, namespace: 'outside' }
    })
    onLoad({ filter: /.*/, namespace: 'outside' }, ({ path }) => ({ contents: `module.exports = require('${path}')` }))
  }
}

/** At the start of each file, so before anything that an older version lacks. */
const checkVersion = [
  'if(Number.parseInt(process.versions.node)<26){',
  'console.error("Quorate needs Node.js 26 or later. This is "+process.version+": "+process.execPath);',
  'process.exit(1)}'
].join('')

// A peer builds the web page and the manual only in a checkout.
const external = ['@quorate/dashboard', '@quorate/manual']
const plugins = [lazy, lazyWidth, nativeCipher, levelBinding]
const common = {
  absWorkingDir: root,
  outdir,
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  conditions: ['quorate-source'],
  external,
  // Its main file is UMD, whose `require` calls a bundler cannot follow.
  alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' },
  legalComments: 'none',
  // Names stay, so that a stack trace can be read. Each thread holds the text of its code in memory, so the rest is made short.
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 160,
  metafile: true,
  logLevel: 'warning'
} satisfies BuildOptions

rmSync(outdir, { recursive: true, force: true })
const bundles = await Promise.all([
  build({
    ...common,
    entryPoints: {
      'quorate-service': 'packages/service/src/bin.ts',
      'quorate-ctl': 'packages/ctl/src/bin.ts',
      // The embedded IPFS node starts its thread from a file of this name beside its own.
      worker: scripts.worker,
      // The same for the threads of tree edits, `quorate-ctl get` and `backup`, and the process of a scheduled backup.
      'edit-thread': 'packages/ipfs/src/edit/edit-thread.ts',
      'writer-thread': 'packages/ctl/src/content/writer-thread.ts',
      'backup-thread': 'packages/ctl/src/backup/backup-thread.ts',
      'backup-process': 'packages/service/src/features/backups/scheduled/backup-process.ts'
    },
    splitting: true,
    plugins: [runScripts, ...plugins],
    // Libraries in CommonJS call `require` for modules of Node.
    banner: { js: `${checkVersion}const require=process.getBuiltinModule('module').createRequire(import.meta.url);` }
  }),
  build({
    ...common,
    entryPoints: scripts,
    entryNames: '[name].script',
    plugins: [...plugins, requireOutside],
    define: { 'import.meta': 'importMeta' },
    banner: { js: '(async function(require,importMeta){"use strict";' },
    footer: { js: '})' }
  })
])
// esbuild escapes all characters outside ASCII except those in regular expressions. With one of them, the text would take twice the memory.
for (const file of Object.keys(scripts).map((name) => join(outdir, `${name}.script.js`))) {
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  writeFileSync(file, readFileSync(file, 'utf8').replace(/[\u0080-\uffff]/g, escaped))
}
const [dashboard] = await Promise.all([buildDashboard(), writeManual(join(outdir, 'manual'))])
mkdirSync(join(outdir, 'ui'))
for (const [name, content] of dashboard.files) writeFileSync(join(outdir, 'ui', name), content)
writeFileSync(join(own, 'THIRD-PARTY-LICENSES'), licences(...[...bundles, dashboard].map(({ metafile }) => metafile)))
for (const name of ['LICENSE-APACHE', 'LICENSE-MIT']) copyFileSync(join(root, name), join(own, name))

/** The licences of the libraries in the bundle. Packages with the same text stand above it together. */
function licences(...builds: readonly Metafile[]): string {
  const folders = new Set(
    builds
      .flatMap(({ outputs }) => Object.values(outputs))
      .flatMap(({ inputs }) => Object.entries(inputs))
      .filter(([file, { bytesInOutput }]) => bytesInOutput > 0 && !file.startsWith('width:'))
      .map(([file]) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0])
      .filter((folder) => folder !== undefined)
  )
  const packagesByText = new Map<string, string[]>()
  for (const folder of [...folders].sort()) {
    const { name, version, license } = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8')) as Record<
      string,
      string
    >
    const files = readdirSync(join(root, folder)).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
    // Of two licences to choose from, MIT is the shorter one.
    const mit = files.filter((file) => /mit/i.test(file))
    const text = (mit.length > 0 ? mit : files).map((file) => readFileSync(join(root, folder, file), 'utf8').trim())
    const key = text.length > 0 ? text.join('\n\n') : `${license} (the package contains no text of it)`
    packagesByText.set(key, [...(packagesByText.get(key) ?? []), `${name} ${version}`])
  }
  return [...packagesByText].map(([text, names]) => `${names.join('\n')}\n\n${text}\n`).join(`\n${'-'.repeat(80)}\n\n`)
}
