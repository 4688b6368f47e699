/** The limits of a tree's past. The comparison with the reference (`test/history/`) lowers them to reach them. */

export const historyLimits = {
  /** In each bucket, a file keeps its first version and this many of its newest versions. */
  newestVersions: 15,
  /** The version of a folder stays, beyond that limit, if more files than this would have to be judged. */
  judgedFiles: 64,
  /** For this long after a file was renamed, a new file under the old name gets the versions back. */
  renameMs: 60_000,
  /** When the default history gives way, it looks for the oldest among this many versions of a bucket. */
  sortedVersions: 20_000,
  /** The memory in which one request notes the paths that it has compared. Its cache of folders may take as much. */
  memoryBytes: { operators: 32e6, owner: 4e6 },
  /** How long a request may compare or search folders. Reverse proxies usually end a silent request after a minute. */
  compareMs: 20_000,
  /** The size of the edits with which one change cuts the past. */
  stepBytes: 100_000,
  /** The size of the edits with which one change restores the files of a folder. It is below `MAX_CHANGE_LENGTH`. */
  restoreBytes: 900_000,
  /** One purge records this many files of deleted folders one by one. It records further folders as a whole. */
  recordedFiles: 2000,
  /** The length of a tree's list of purged files. This many entries fill `MAX_PURGED_BYTES`. */
  purgedEntries: 7281,
  /** A purge names at most this many other places of the purged content. */
  namedPlaces: 100,
  /** A rollback judges this many entries in copies of folders. A hostile tree may have billions of paths. */
  repeatedEntries: 1_000_000,
  /** The size of the paths that a rollback takes out of the files, and out of the removed files. */
  leftOutBytes: { files: 800_000, removed: 2_000_000 }
}

export const memoryFor = (tree: string): number => historyLimits.memoryBytes[tree === '' ? 'operators' : 'owner']

/** Estimates the memory or the message size that a note about a path takes. */
export const costOf = (path: string): number => 200 + 2 * path.length
