/**
 * The `peerstore` file: addresses of other peers, one per line, in the order in which they are tried. The daemon reads it when it starts, and
 * writes it when addresses change. `init` and operators edit it while the daemon is stopped.
 *
 * The daemon replaces only the lines below a marker, which it appends to a file without one. IPFS Cluster rewrites the whole file when it
 * stops, which deletes comments and the addresses of peers that were offline.
 */

import { errorCode, errorMessage, Lock } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { lineEndOf, peerAddressFault, readTextFile } from '@quorate/config'

/** The first words of the marker. The daemon finds the marker by them, so that a later version can change the rest. */
const markerStart = '# Learned by quorate-service'
const marker = `${markerStart}; everything below this line is replaced when addresses change. Your own lines go above it.`

export interface PeerstoreContents {
  /** In the order of the file, without duplicates. */
  readonly addresses: readonly string[]
  /** Lines that are meant as addresses and are not valid. Line numbers start at 1. */
  readonly problems: readonly { readonly line: number; readonly text: string; readonly reason: string }[]
}

/** One peerstore file. Concurrent writes run one after the other. */
export class PeerstoreFile {
  readonly path: string
  readonly #writing = new Lock()

  /** @param path absolute; the file need not exist */
  constructor(path: string) {
    this.path = path
  }

  /** A missing file counts as empty. */
  async read(): Promise<PeerstoreContents> {
    return parsePeerstore((await this.#text()) ?? '')
  }

  /**
   * Replaces the addresses below the marker, except for those that are already above it. The file is not written if nothing changes.
   *
   * @param learned addresses that end in `/p2p/<peer ID>`, in the order in which they are tried; only those of members, so that the file stays small
   */
  write(learned: readonly string[]): Promise<void> {
    return this.#enqueue((text) => {
      const own = ownLines(text)
      const kept = new Set(own.map(addressIn))
      const added = [...new Set(learned)].filter((address) => !kept.has(address) && !/[\r\n]/.test(address))
      return added.length === 0 ? own : [...own, marker, ...added]
    })
  }

  /**
   * Adds addresses above the marker, unless they are already there. Called by `init`.
   *
   * @returns the number of addresses in the file afterwards
   */
  async add(addresses: readonly string[]): Promise<number> {
    await this.#enqueue((text) => {
      const own = ownLines(text)
      const kept = new Set(own.map(addressIn))
      const learned = linesOf(text).slice(own.length)
      return [...own, ...new Set(addresses.filter((address) => !kept.has(address))), ...learned]
    })
    return (await this.read()).addresses.length
  }

  #enqueue(change: (text: string) => readonly string[]): Promise<void> {
    return this.#writing.run(async () => {
      const before = await this.#text()
      const lineEnd = lineEndOf(before ?? '')
      const after = change(before ?? '')
        .map((line) => line + lineEnd)
        .join('')
      if (after !== before) await replaceFile(this.path, after, { mode: 0o644, keepMode: true })
    })
  }

  /** Undefined if there is no file. */
  async #text(): Promise<string | undefined> {
    try {
      return await readTextFile(this.path)
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return undefined
      throw new Error(`cannot read ${this.path}: ${errorMessage(error)}`, { cause: error })
    }
  }
}

/**
 * Reads the text of a peerstore file. As in IPFS Cluster, a line that does not begin with a slash is a comment. An address after a bullet, a number or a
 * quote is reported, because it was probably copied from a list.
 */
export function parsePeerstore(text: string): PeerstoreContents {
  const addresses = new Set<string>()
  const problems: { line: number; text: string; reason: string }[] = []
  for (const [at, line] of linesOf(text).entries()) {
    const address = addressIn(line)
    // `>>` of PowerShell appends UTF-16 to a file of any encoding, and that of other shells UTF-8.
    const isMixed = address.includes('/\0') || /\/(?:p2p|dnsaddr)\//.test(Buffer.from(address, 'utf16le').toString())
    if (!isMixed && !/^(?:[-*•–]\s*|\d+[.)]\s*|["'`“„‘])?\/(?!\/)/.test(address)) continue
    const reason = isMixed ? 'the file mixes encodings. Save it as UTF-8' : peerAddressFault(address)
    if (reason === undefined) addresses.add(address)
    else problems.push({ line: at + 1, text: address.replaceAll('\0', ''), reason })
  }
  return { addresses: [...addresses], problems }
}

/** The line without a comment at its end, and without the invisible characters of text from web pages. */
const addressIn = (line: string): string => line.replace(/\s#.*|\p{Cf}/gu, '').trim()

/** The lines, without the empty one after the last line break. */
function linesOf(text: string): readonly string[] {
  const lines = text.split(/\r\n|\r|\n/)
  return lines.at(-1) === '' ? lines.slice(0, -1) : lines
}

function ownLines(text: string): readonly string[] {
  const lines = linesOf(text)
  const at = lines.findIndex((line) => line.startsWith(markerStart))
  return at < 0 ? lines : lines.slice(0, at)
}
