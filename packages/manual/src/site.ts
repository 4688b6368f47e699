/** `node site.ts FOLDER` writes the site with Eleventy. Started by `write-manual.ts`, or by hand for a preview. */

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
// @ts-expect-error Eleventy has no type declarations.
import Eleventy from '@11ty/eleventy'
import { build } from 'esbuild'
import { layout, type Place, SEARCH_PAGE } from './layout.ts'
import { passagesOf, render } from './markdown.ts'
import { CONTENTS, type Page, readPages } from './pages.ts'

interface SiteConfig {
  addTemplate(name: string, content: unknown, data?: object): void
  setLibrary(format: string, library: object): void
}

/** These pages mention every subject, and would push the explanations out of the results. */
const NOT_SEARCHED = [CONTENTS, 'CHANGELOG.md']

if (process.argv[2] === undefined) throw new Error('name the folder for the site')
const folder = resolve(process.argv[2])
process.chdir(import.meta.dirname)
const bySource = readPages()
const pages = [...bySource.values()]

function config(site: SiteConfig): void {
  site.setLibrary('md', { render: (_text: string, { here }: { here: Page }) => render(here, bySource) })
  site.addTemplate('_includes/frame.11ty.js', ({ here, content }: { here: Place; content: string }) =>
    layout(here, content, pages)
  )
  const dataOf = (here: Place): object => ({ here, permalink: here.path, layout: 'frame.11ty.js' })
  for (const page of pages)
    site.addTemplate(page.source, page.markdown, { ...dataOf(page), templateEngineOverride: 'md' })
  site.addTemplate('search.html', '<h1>Search</h1><p role="status"></p><ol id="results"></ol>', dataOf(SEARCH_PAGE))
}

await new Eleventy('.', folder, { config, configPath: false, quietMode: true }).write()

// The scripts are not modules and contain their data, because a page that is opened from a disk cannot fetch files.
const passages = pages.filter(({ source }) => !NOT_SEARCHED.includes(source)).flatMap(passagesOf)
const license = readFileSync(new URL('../../LICENSE.txt', import.meta.resolve('minisearch')), 'utf8')
const common = { absWorkingDir: import.meta.dirname, outdir: folder, bundle: true, minify: true, target: 'es2022' }
await build({ ...common, entryPoints: ['browser/page.ts', 'browser/style.css'] })
await build({
  ...common,
  entryPoints: ['browser/search.ts'],
  define: { PASSAGES: JSON.stringify(passages) },
  banner: { js: `/* This file contains MiniSearch.\n\n${license}*/` }
})
