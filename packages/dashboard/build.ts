/**
 * Builds the web page. `quorate/build.ts` calls this for the package, and a peer that runs from a checkout calls it for the first request of the page
 * (`service/src/api/dashboard/`).
 */

import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Metafile, type Plugin, stop } from 'esbuild'

export interface DashboardBuild {
  /** The contents by file name. `index.html` loads the others. */
  readonly files: ReadonlyMap<string, Uint8Array>
  /** The libraries in the page, for their licences. */
  readonly metafile: Metafile
}

/** The tables of routes and errors have a text for the manual in each row, which the page never shows. */
const withoutManual: Plugin = {
  name: 'without-manual',
  setup: (bundler) =>
    bundler.onLoad({ filter: /client.src.api.(error-codes|routes.[\w-]+)\.ts$/ }, async ({ path }) => ({
      contents: (await readFile(path, 'utf8')).replace(/\bmeaning:\s+'[^'\\\n]*'/g, "meaning: ''"),
      loader: 'ts'
    }))
}

export async function buildDashboard(): Promise<DashboardBuild> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: fileURLToPath(new URL('../..', import.meta.url)),
    entryPoints: ['src/main.tsx', 'src/style.css', 'src/index.html', 'src/icon.svg'].map(
      (name) => `packages/dashboard/${name}`
    ),
    outdir: 'dist',
    loader: { '.html': 'copy', '.svg': 'copy' },
    bundle: true,
    // The chart library and `later-pages.ts` are loaded only when they are needed. The code that those pages share with
    // the others is in `chunk.js`.
    splitting: true,
    chunkNames: '[name]',
    plugins: [withoutManual],
    format: 'esm',
    target: 'es2022',
    conditions: ['quorate-source'],
    jsx: 'automatic',
    jsxImportSource: 'preact',
    legalComments: 'none',
    minify: true,
    write: false,
    metafile: true,
    logLevel: 'warning'
  })
  // Otherwise the process of esbuild runs as long as this one.
  await stop()
  return { files: new Map(outputFiles.map(({ path, contents }) => [basename(path), contents])), metafile }
}
