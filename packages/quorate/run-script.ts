/**
 * Runs the code of one thread of a peer, which `build.ts` has put into a single script, and caches what V8 compiles of it.
 *
 * Node's compile cache saves a module right after loading it, when none of its functions has been compiled yet. This cache is saved once the
 * peer is ready, so it holds every function that a start needs. It lies in the folder of Node's cache, and is off whenever that one is.
 *
 * @see docs/decisions/0026-one-bundle.md
 */

// `import` would load every lazy part of these modules.
const fs = process.getBuiltinModule('node:fs')
const { createRequire, getCompileCacheDir } = process.getBuiltinModule('node:module')
const { fileURLToPath } = process.getBuiltinModule('node:url')
const { Script } = process.getBuiltinModule('node:vm')
const { crc32 } = process.getBuiltinModule('node:zlib')

const CHECKSUM_BYTES = 4

export function runScript(name: string, base = import.meta.url): Promise<void> {
  const url = new URL(`${name}.script.js`, base)
  const filename = fileURLToPath(url)
  const source = fs.readFileSync(filename)
  const folder = getCompileCacheDir()
  const file = folder === undefined ? undefined : `${folder}/${name}-${crc32(filename).toString(16)}`
  // V8 refuses another version's cache, but would run a damaged cache, or the cache of another script of equal length.
  const sourceChecksum = crc32(source)
  const cachedData = file === undefined ? undefined : readCache(file, sourceChecksum)
  const script = new Script(source.toString('latin1'), { filename, ...(cachedData && { cachedData }) })
  let isSaved = script.cachedDataRejected === false
  const saveCode = (): void => {
    if (!isSaved && file !== undefined) writeCache(file, script.createCachedData(), sourceChecksum)
    isSaved = true
  }
  return script.runInThisContext()(createRequire(url), { url: url.href, saveCode })
}

function readCache(file: string, sourceChecksum: number): Buffer | undefined {
  try {
    const bytes = fs.readFileSync(file)
    const code = bytes.subarray(0, -CHECKSUM_BYTES)
    return bytes.readUInt32BE(code.length) === crc32(code, sourceChecksum) ? code : undefined
  } catch {
    return undefined
  }
}

/** The file is written in place. A reader that finds it incomplete, or mixed by two writers, sees a wrong checksum. */
function writeCache(file: string, code: Buffer, sourceChecksum: number): void {
  const checksum = Buffer.alloc(CHECKSUM_BYTES)
  checksum.writeUInt32BE(crc32(code, sourceChecksum))
  try {
    fs.writeFileSync(file, Buffer.concat([code, checksum]), { mode: 0o600 })
  } catch {
    // Without a cache, the next start only takes longer.
  }
}
