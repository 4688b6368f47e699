/** The plain values that cross the interface of this package. */

export type CidString = string
export type PeerIdString = string
export type MultiaddrString = string

/** `recursive` keeps a block and all that it links to, `direct` only the block. */
export type PinMode = 'recursive' | 'direct'

export interface PinRoot {
  readonly cid: CidString
  readonly mode: PinMode
}

export interface IpfsId {
  /** Undefined if the node did not answer. */
  readonly id: PeerIdString | undefined
  readonly addresses: readonly MultiaddrString[]
  readonly error: string
}

/** One part of an upload. `content` must be read to its end before the next entry is asked for. */
export interface AddEntry {
  /** Path inside the upload, cleaned, without a leading `/`. It may contain any bytes (`@quorate/base/byte-names`). */
  readonly path: string
  readonly type: 'file' | 'directory' | 'symlink'
  readonly content: AsyncIterable<Uint8Array>
  /** All of the content, if it has arrived already. A reader that uses this need not read `content`. */
  readonly bytes?: Uint8Array
  /** What the client has sent. It is stored only with `preserveMode` and `preserveMtime`. */
  readonly stat?: FileStat | undefined
}

/** The mode and the time of a file, directory or symbolic link. */
export interface FileStat {
  /** In the form of Go's `FileMode`, which Kubo's clients send: the permissions are the lowest 9 bits. 0 counts as none. */
  readonly mode?: number | undefined
  /** Seconds since 1970, which may be negative. */
  readonly mtime?: number | undefined
  readonly mtimeNsecs?: number | undefined
}

/** The options of `ipfs add` that decide which blocks an upload becomes, and what is reported. */
export interface ImportOptions {
  readonly layout: 'balanced' | 'trickle'
  /** `size-<bytes>` or `rabin-<min>-<avg>-<max>`. */
  readonly chunker: string
  /** The name of a multihash function. */
  readonly hash: string
  readonly format: 'unixfs' | 'car'
  /** A CAR file without a root is accepted. */
  readonly needsNoRoot?: boolean
  readonly wrapWithDirectory: boolean
  readonly progress: boolean
  readonly cidVersion: 0 | 1
  readonly rawLeaves: boolean
  /** Decides how many links a node of a file has, and when a directory is sharded. @default 'unixfs-v0-2015' */
  readonly profile?: 'unixfs-v0-2015' | 'unixfs-v1-2025' | undefined
  /** Puts blocks of at most `inlineLimitBytes` into their CIDs. */
  readonly inline?: boolean | undefined
  /** @default 32 */
  readonly inlineLimitBytes?: number | undefined
  /** Of these numbers, 0 counts as absent. @default that of the profile */
  readonly maxFileLinks?: number | undefined
  /** A directory with more entries is sharded. @default no limit */
  readonly maxDirectoryLinks?: number | undefined
  /** @default 256 */
  readonly maxHamtFanout?: number | undefined
  /** False leaves out the directories below the top that have no entry in the upload. @default true */
  readonly emptyDirs?: boolean | undefined
  /** Stores the mode of each entry, unless `fileMode` is given. */
  readonly preserveMode?: boolean | undefined
  /** Stores the time of each entry, unless `mtime` is given. */
  readonly preserveMtime?: boolean | undefined
  /** These three are stored with all entries. @see FileStat */
  readonly fileMode?: number | undefined
  readonly mtime?: number | undefined
  readonly mtimeNsecs?: number | undefined
}

/** A file or directory that was imported, or the progress of a file. */
export interface ImportOutput {
  readonly name: string
  /** Undefined for a progress report. */
  readonly cid: CidString | undefined
  /** The bytes that were read. */
  readonly bytes: number
  /** The bytes of all blocks of its DAG. */
  readonly size: number
  /** Absent for the roots of CAR files. */
  readonly place?: ImportPlace
}

/** Where an output is in its upload. */
export interface ImportPlace {
  readonly isDirectory: boolean
  /** False if a directory of the upload contains it. */
  readonly isTop: boolean
  /** What the client has sent with the entry at the top of this tree. */
  readonly topStat: FileStat | undefined
}
