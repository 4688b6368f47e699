/**
 * Reads and writes the `peerstore` file, which lists addresses of other peers, one per line, in the order in which they
 * are tried. The daemon reads the file at startup and writes it when addresses change. `init` and operators edit it
 * while the daemon is stopped.
 *
 * The daemon replaces only the lines below a marker line, and appends the marker if the file has none. In contrast,
 * IPFS Cluster rewrites the whole file when it stops, which deletes comments and the addresses of peers that were
 * offline.
 */

import { readFile } from 'node:fs/promises'
import { errorCode, errorMessage, Lock } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { decodeText } from '@quorate/client/api'
import { lineEndOf, peerAddressFault } from '@quorate/config'

/**
 * The first words of the marker line. The daemon recognizes the marker by these words alone, so a later version can
 * change the rest of the line.
 */
const markerStart = '# Learned by quorate-service'
const marker = `${markerStart}; everything below this line is replaced when addresses change. Your own lines go above it.`

export interface PeerstoreContents {
  /** The valid addresses in the order of the file, without duplicates. */
  readonly addresses: readonly string[]
  /** Lines that look like addresses but are not valid. Line numbers start at 1. */
  readonly problems: readonly { readonly line: number; readonly text: string; readonly reason: string }[]
}

/** Gives access to one peerstore file. Concurrent writes run one after the other. */
export class PeerstoreFile {
  readonly path: string
  readonly #writing = new Lock()

  /** @param path - the absolute path of the file, which need not exist */
  constructor(path: string) {
    this.path = path
  }

  /** Reads and parses the file. A missing file is treated as empty. */
  async read(): Promise<PeerstoreContents> {
    return parsePeerstore((await this.#text()) ?? '')
  }

  /**
   * Replaces the addresses below the marker. Addresses that already appear above the marker are left out. The file is
   * not written if nothing changes.
   *
   * @param learned - addresses that end in `/p2p/<peer ID>`, in the order in which they should be tried. Pass only
   *   addresses of members, so that the file stays small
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

  /** Returns the text of the file, or undefined if the file does not exist. */
  async #text(): Promise<string | undefined> {
    try {
      // One damaged line must not keep the peer from starting.
      return decodeText(await readFile(this.path), undefined, { keepInvalid: true })
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return undefined
      throw new Error(`cannot read ${this.path}: ${errorMessage(error)}`, { cause: error })
    }
  }
}

/**
 * Parses the text of a peerstore file. As in IPFS Cluster, a line that does not begin with a slash is a comment.
 * However, an address that follows a bullet, a number or a quotation mark is reported as a problem, because it was
 * probably copied from a list.
 */
export function parsePeerstore(text: string): PeerstoreContents {
  const addresses = new Set<string>()
  const problems: { line: number; text: string; reason: string }[] = []
  for (const [at, line] of linesOf(text).entries()) {
    const address = addressIn(line)
    // A file can mix encodings: whatever its own encoding is, `>>` appends UTF-16 in PowerShell and UTF-8 in other
    // shells.
    const isMixed = address.includes('/\0') || /\/(?:p2p|dnsaddr)\//.test(Buffer.from(address, 'utf16le').toString())
    if (!isMixed && !/^(?:[-*•–]\s*|\d+[.)]\s*|["'`“„‘])?\/(?!\/)/.test(address)) continue
    const reason = isMixed ? 'the file mixes encodings. Save it as UTF-8' : peerAddressFault(address)
    if (reason === undefined) addresses.add(address)
    else problems.push({ line: at + 1, text: address.replaceAll('\0', ''), reason })
  }
  return { addresses: [...addresses], problems }
}

/**
 * Removes a trailing comment from a line, and also the invisible characters that text copied from web pages may
 * contain.
 */
const addressIn = (line: string): string => line.replace(/\s#.*|\p{Cf}/gu, '').trim()

/** Splits a text into lines, without an empty line after the final line break. */
function linesOf(text: string): readonly string[] {
  const lines = text.split(/\r\n|\r|\n/)
  return lines.at(-1) === '' ? lines.slice(0, -1) : lines
}

function ownLines(text: string): readonly string[] {
  const lines = linesOf(text)
  const at = lines.findIndex((line) => line.startsWith(markerStart))
  return at < 0 ? lines : lines.slice(0, at)
}
