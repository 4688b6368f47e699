/** The plain data types that are used in the interface of this package. */

export type CidString = string
export type PeerIdString = string
export type MultiaddrString = string

/** A `recursive` pin keeps a block and everything that it links to. A `direct` pin keeps only the block itself. */
export type PinMode = 'recursive' | 'direct'

export interface PinRoot {
  readonly cid: CidString
  readonly mode: PinMode
}

export interface IpfsId {
  /** The peer ID of the IPFS node. Undefined if the node did not respond. */
  readonly id: PeerIdString | undefined
  readonly addresses: readonly MultiaddrString[]
  readonly error: string
}

/**
 * One file, directory or symbolic link of an upload. `content` must be read to its end before the next entry is
 * requested.
 */
export interface AddEntry {
  /**
   * The normalised path within the upload, without a leading `/`. It may contain arbitrary bytes (see
   * `@quorate/base/byte-names`).
   */
  readonly path: string
  readonly type: 'file' | 'directory' | 'symlink'
  readonly content: AsyncIterable<Uint8Array>
  /** The whole content, if it has already arrived. A reader that uses this field does not have to read `content`. */
  readonly bytes?: Uint8Array
  /**
   * The mode and modification time that the caller sent. They are only stored if `preserveMode` or `preserveMtime` is
   * set.
   */
  readonly stat?: FileStat | undefined
}

/** The mode and the modification time of a file, directory or symbolic link. */
export interface FileStat {
  /**
   * The mode in the format of Go's `FileMode`, which Kubo's clients send. The permissions are the lowest 9 bits. 0
   * means that there is no mode.
   */
  readonly mode?: number | undefined
  /** The modification time in seconds since 1970. It may be negative. */
  readonly mtime?: number | undefined
  readonly mtimeNsecs?: number | undefined
}

/** The options of `ipfs add` that determine how an upload is split into blocks, and what is reported to the caller. */
export interface ImportOptions {
  readonly layout: 'balanced' | 'trickle'
  /** How files are split into chunks: `size-<bytes>` or `rabin-<min>-<avg>-<max>`. */
  readonly chunker: string
  /** The name of a multihash function. */
  readonly hash: string
  readonly format: 'unixfs' | 'car'
  /** If true, a CAR file without a root is accepted. */
  readonly needsNoRoot?: boolean
  readonly wrapWithDirectory: boolean
  readonly progress: boolean
  readonly cidVersion: 0 | 1
  readonly rawLeaves: boolean
  /**
   * Determines how many links a node in a file's DAG has, and when a directory is sharded.
   *
   * @default 'unixfs-v0-2015'
   */
  readonly profile?: 'unixfs-v0-2015' | 'unixfs-v1-2025' | undefined
  /** If true, blocks of at most `inlineLimitBytes` are embedded in their CIDs. */
  readonly inline?: boolean | undefined
  /** @default 32 */
  readonly inlineLimitBytes?: number | undefined
  /**
   * Maximum number of links of a node in a file's DAG. For this option and the next two, 0 selects the default.
   *
   * @default set by the profile
   */
  readonly maxFileLinks?: number | undefined
  /**
   * A directory with more entries than this is sharded.
   *
   * @default no limit
   */
  readonly maxDirectoryLinks?: number | undefined
  /**
   * Number of slots in each shard of a sharded directory.
   *
   * @default 256
   */
  readonly maxHamtFanout?: number | undefined
  /**
   * If false, empty subdirectories of the upload are left out. An empty top-level directory is kept.
   *
   * @default true
   */
  readonly emptyDirs?: boolean | undefined
  /** If true, the mode that was sent with each entry is stored, unless `fileMode` is given. */
  readonly preserveMode?: boolean | undefined
  /** If true, the modification time that was sent with each entry is stored, unless `mtime` is given. */
  readonly preserveMtime?: boolean | undefined
  /**
   * `fileMode`, `mtime` and `mtimeNsecs` set the same mode and modification time on every entry.
   *
   * @see FileStat
   */
  readonly fileMode?: number | undefined
  readonly mtime?: number | undefined
  readonly mtimeNsecs?: number | undefined
}

/** One line of an upload's output: either a file or directory that was imported, or a progress report for a file. */
export interface ImportOutput {
  readonly name: string
  /** The CID of the file or directory. Undefined in a progress report. */
  readonly cid: CidString | undefined
  /** Number of bytes read so far in a progress report, or the size of all blocks for a CAR file. Otherwise 0. */
  readonly bytes: number
  /** The total size of all blocks in the entry's DAG. For a root of a CAR file, it is the size of the file instead. */
  readonly size: number
  /** The position of the entry in the upload. Undefined for the roots of CAR files. */
  readonly place?: ImportPlace
}

/** The position of a file or directory within its upload. */
export interface ImportPlace {
  readonly isDirectory: boolean
  /** True if the entry is at the top level, and false if it is inside a directory of the upload. */
  readonly isTop: boolean
  /** The mode and modification time that the caller sent for the top-level entry that this entry belongs to. */
  readonly topStat: FileStat | undefined
}
