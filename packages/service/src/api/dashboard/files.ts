/**
 * Loads the files of the dashboard and of the manual. In the published package `quorate`, they are in folders next to
 * the program. In a source checkout, they are built on demand.
 */

import { createHash } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { extname, join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { fallbackOn } from '@quorate/base'

export interface DashboardFile {
  readonly type: string
  readonly body: Buffer
  readonly gzipped: Buffer
  readonly etag: string
}

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml'
}

type Contents = ReadonlyMap<string, Uint8Array>
type Files = ReadonlyMap<string, DashboardFile>
export type Site = keyof typeof builders

const builders = {
  ui: async (): Promise<Contents> => (await (await import('@quorate/dashboard')).buildDashboard()).files,
  async manual(): Promise<Contents> {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-manual-'))
    try {
      await (await import('@quorate/manual')).writeManual(folder)
      return await readFolder(folder)
    } finally {
      await rm(folder, { recursive: true, force: true })
    }
  }
}

const loaded = new Map<Site, Promise<Files>>()

/**
 * Returns the files by name. They are loaded on the first call and then cached. After a failure, the next call tries
 * again.
 */
export const filesOf = (site: Site): Promise<Files> =>
  loaded.getOrInsertComputed(site, () =>
    load(site).catch((error: unknown) => {
      loaded.delete(site)
      throw error
    })
  )

async function load(site: Site): Promise<Files> {
  const shipped = await readFolder(fileURLToPath(new URL(site, import.meta.url))).catch(fallbackOn('ENOENT'))
  const files = new Map<string, DashboardFile>()
  // One at a time, because the log and the store need the same pool of threads.
  for (const [name, content] of shipped ?? (await builders[site]())) files.set(name, await prepare(name, content))
  return files
}

async function readFolder(folder: string): Promise<Contents> {
  const contents = new Map<string, Uint8Array>()
  for (const name of await readdir(folder, { recursive: true }))
    if (extname(name) !== '') contents.set(name.replaceAll(sep, '/'), await readFile(join(folder, name)))
  return contents
}

async function prepare(name: string, content: Uint8Array): Promise<DashboardFile> {
  const body = Buffer.from(content)
  return {
    type: TYPES[extname(name)] ?? 'application/octet-stream',
    body,
    gzipped: await promisify(gzip)(body),
    etag: `"${createHash('sha256').update(body).digest('base64url').slice(0, 16)}"`
  }
}
