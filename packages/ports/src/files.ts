/**
 * Interfaces for trees, the replicated folders in which single files can be changed (decision 0082). The operators have
 * one tree, and each owner has its own. A path in a tree begins with `/`.
 */

import type { AbortOptions } from '@quorate/base'
import type {
  AddedOutput,
  AddOptions,
  CidString,
  FileVersion,
  LostTree,
  PeerIdString,
  PinOptions,
  PublishedPins,
  PurgedFiles,
  RestoredFile,
  RestoredPin,
  SyncBase,
  SyncedVersion,
  TreeRollback
} from '@quorate/client/api'
import type { AddEntry, BlockStream, ImportOutput, TreeEdit, WriteOptions } from '@quorate/ipfs'
import type { AddCall } from './content.ts'

/** A version of a tree. The revision grows with every change, and is 0 for a tree that was never changed. */
export interface TreeVersion {
  readonly root: CidString
  readonly revision: number
}

export type TreeCopies = Pick<PinOptions, 'replicationFactorMin' | 'replicationFactorMax'>

export interface TreeState extends TreeVersion, TreeCopies {
  /** The peers that should have a copy. Empty for a tree that was never changed. */
  readonly holders: readonly PeerIdString[]
  /** The size of the distinct blocks, including those of removed files. Undefined if no holder has measured it yet. */
  readonly bytes: number | undefined
  /** The part of `bytes` that only removed files need. Undefined if it has not been measured. */
  readonly removedBytes: number | undefined
  /** The retention period. */
  readonly keepMs: number
  /** True for the default history, which gives way when a quota or a disk needs the room. */
  readonly givesWay: boolean
  /** Whether strangers can get the tree and its past. */
  readonly isPublic: boolean
}

/** A file or folder that was deleted or overwritten, and that the tree still keeps. */
export interface RemovedFile {
  readonly path: string
  readonly cid: CidString
  /** When it was removed. Together with `path`, this identifies the version. */
  readonly removedAtMs: number
  readonly untilMs: number
  /** Set for a folder whose removed files are not all listed. */
  readonly isCutOff?: boolean
}

export interface RestoreFileOptions {
  /** Selects a version. @default the newest version that differs from the present one */
  readonly removedAtMs?: number | undefined
  /** Restores what was removed at or below the path since this time. `overwrite` then undoes the overwrites too. */
  readonly sinceMs?: number | undefined
  /** @default the path that the file had */
  readonly to?: string | undefined
  /** Whether an existing entry at the destination is replaced. It then becomes a removed file itself. @default false */
  readonly overwrite?: boolean | undefined
}

/** Returns the edits that bring content into the tree, once the CID of that content is known. */
export type EditsFor = (cid: CidString) => readonly TreeEdit[]

/** What a sync stores at its destination. `path` is in its clean form. */
export interface SyncResult {
  readonly path: string
  readonly cid: CidString
  readonly job?: string | undefined
}

/**
 * An upload of blocks to the holders of a tree. Its blocks are protected from garbage collection on this peer until it
 * is disposed of. An owner's blocks count towards the quota while they arrive.
 */
export interface TreeUpload extends Disposable {
  /** Stores blocks on this peer, and sends them to the holders. @throws {ApiError} `over-quota` or `content-denied` */
  put(blocks: BlockStream): Promise<void>
  /**
   * Gives a DAG a temporary claim on the tree's holders, and waits for its copies. The claim lasts for a day, or until
   * `commit` releases it. The DAG must be complete on this peer. For an owner it is measured, and counts for the quota.
   *
   * @param merged - kept DAGs to which `root` links. They need not be on this peer, and their claims end
   */
  keep(root: CidString, merged?: readonly CidString[]): Promise<void>
  /** Ends temporary claims, even if the request was aborted. A claim that cannot be ended now expires later. */
  release(roots: readonly CidString[]): Promise<void>
  /** Whether this tree's user has a temporary claim on `root`, for example from an upload that was interrupted. */
  isKept(root: CidString): Promise<boolean>
  /**
   * Like `FilesApi.edit`, but the edits may bring in CIDs. The caller must have proved that all their blocks are in
   * this upload, in a kept DAG, or in the tree.
   *
   * @param releases - roots whose temporary claims end with the change. Those of `keep` in this upload end anyway
   * @param sync - set by a sync, so that the tree records its result
   */
  commit(edits: readonly TreeEdit[], releases?: readonly CidString[], sync?: SyncResult): Promise<TreeVersion>
}

export interface TreeUploadOptions extends AbortOptions {
  /**
   * The size of the content that the upload replaces. That much may arrive beyond an owner's quota. Without `name`, it
   * is limited to the measured size of the tree.
   */
  readonly replacedBytes?: number
  /** Whether the upload shares that allowance with earlier parts. */
  readonly isPart?: boolean
  /** Set if the parts are for a version of this IPNS name. The upload then sees only that name's parts. */
  readonly name?: string
}

/** The lock of a WebDAV client. Its path is percent-encoded, and its owner is XML that the client has chosen. */
export interface FileLock {
  readonly token: string
  readonly path: string
  /** Whether it also applies to everything below the path. */
  readonly isDeep: boolean
  readonly isShared: boolean
  readonly owner: string
  /** The ID of the access token whose revocation ends the lock. It is empty if the client has used none. */
  readonly issuer?: string | undefined
  /** The time until it expires. */
  readonly seconds: number
}

export type LockRequest =
  /** Returns the locks at, above and below the paths. */
  | { readonly op: 'list'; readonly paths: readonly string[] }
  /** Returns the new lock, or one that conflicts with it, or nothing if there are too many. */
  | { readonly op: 'take'; readonly lock: FileLock }
  /** These two return the lock, if one with this token applies to the path. */
  | { readonly op: 'renew'; readonly token: string; readonly path: string; readonly seconds: number }
  | { readonly op: 'release'; readonly token: string; readonly path: string }
  /** Ends the locks at and below the path, and returns them. */
  | { readonly op: 'drop'; readonly path: string }

/** Which locks a change may pass. */
export interface LockRights {
  /** The tokens of the locks that the sender holds. */
  readonly lockTokens?: readonly string[] | undefined
  /** Overrides all locks, without ending them. */
  readonly breaksLocks?: boolean | undefined
}

/**
 * Reads and changes one tree. Implemented in `service/src/features/files/`.
 *
 * Every change is atomic and linearizable, and resolves when the new root has its minimum number of copies. If it
 * rejects, nothing has changed, unless the error is `no-leader` or `consensus-unavailable` and says that the change may
 * have been applied. A change whose signal aborts before it commits is dropped. The returned version includes the
 * change, and may include concurrent changes too.
 */
export interface FilesApi {
  /** Calls `look` with the current root. The look-ups of owners take turns, so `look` may open one editor. */
  lookInto<T>(look: (root: CidString) => Promise<T>, call?: AbortOptions): Promise<T>
  /** Returns the current version, after a read barrier. */
  version(call?: AbortOptions): Promise<TreeVersion>
  /** Like `version`, but also asks for the copies and the size. */
  state(call?: AbortOptions): Promise<TreeState>
  /** Returns `/ipfs/<current root><path>`, with the path normalised. It does not check that the path exists. */
  resolve(path: string, call?: AbortOptions): Promise<string>
  /** Applies all edits in order, or none. Edits that bring in a CID are refused: use `write`, `copy` or `upload`. */
  edit(edits: readonly TreeEdit[], call?: AbortOptions): Promise<TreeVersion>
  /**
   * Writes a stream into a file, like Kubo's `files write`. To store a file with the CID that `add` gives it, use `add`
   * with `noPin`.
   *
   * @param call - the edits in `after`, such as a `chmod`, are part of the same change
   */
  write(
    content: AsyncIterable<Uint8Array>,
    options: WriteOptions,
    call?: AbortOptions & { readonly after?: readonly TreeEdit[] }
  ): Promise<TreeVersion>
  /** Fetches the content at an `/ipfs/` or `/ipns/` path to the holders, and then applies the edits for its CID. */
  copy(source: string, editsFor: EditsFor, call?: AbortOptions): Promise<TreeVersion & { readonly cid: CidString }>
  /**
   * Like `ContentApi.add`, and then applies the edits that `editsFor` returns for the top-level entries of the upload.
   * The last item is yielded only after that change. Unless `noPin` is set, the upload is also pinned as usual.
   */
  add(
    files: AsyncIterable<AddEntry>,
    options: AddOptions,
    editsFor: (top: readonly { readonly name: string; readonly cid: CidString }[]) => readonly TreeEdit[],
    call?: Pick<AddCall, 'signal' | 'warn' | 'onBlock'> & {
      /** The edits may overwrite what is at or below this path, so that much may arrive beyond an owner's quota. */
      readonly replaces?: string | undefined
    }
  ): AsyncIterable<AddedOutput & Pick<ImportOutput, 'place'>>
  /** Opens an upload of raw blocks. `call.signal` applies to all its methods. */
  upload(call?: TreeUploadOptions): Promise<TreeUpload>
  /** Sets the replication factors, and resolves when the new minimum exists. 0 selects the cluster's default. */
  setCopies(copies: TreeCopies, call?: AbortOptions): Promise<TreeVersion>
  /**
   * Makes every live holder read its copy, and fetch damaged blocks again.
   *
   * @param call - `removeLost` deletes the files that have lost a block on every holder, all in one change
   * @returns a sentence for each such file, or else for each holder that has no intact copy afterwards
   */
  repair(call?: AbortOptions & { readonly removeLost?: boolean | undefined }): Promise<readonly string[]>
  /** Returns the tree for a sender with these rights. Without them, altering a locked entry gives `file-locked`. */
  withRights(rights: LockRights): FilesApi
  /**
   * Reads or changes the locks of WebDAV clients. A list has no read barrier. A change that the leader has checked
   * before a lock was taken may still commit, but not after a later change has been answered.
   */
  locks(request: LockRequest, call?: AbortOptions): Promise<readonly FileLock[]>
  /** Returns `TreeState.keepMs`, without a read barrier. */
  keepMs(call?: AbortOptions): Promise<number>
  /** Returns the job that has last synced to a clean path, and whether it has stored `cid`. It has no read barrier. */
  lastSync(path: string, cid: CidString, call?: AbortOptions): Promise<SyncBase['lastSync']>
  /** Finds the last sync up to a time whose destination contains `path`. */
  syncedAt(path: string, atMs: number, call?: AbortOptions): Promise<SyncedVersion>
  /** Lists the removed files at or below `path`. With `search`, it finds paths, also inside removed folders. */
  removed(path: string, call?: AbortOptions & { readonly search?: string | undefined }): AsyncIterable<RemovedFile>
  /**
   * Lists each CID that the tree or its past has at `path`, and the removed versions below it, without empty files and
   * folders. Outer paths come first, and of one path the newest version.
   */
  versions(path: string, call?: AbortOptions): Promise<readonly FileVersion[]>
  /** Moves a removed file, or the removed files of a folder, back into the tree. It creates missing parent folders. */
  restore(
    path: string,
    options: RestoreFileOptions,
    call?: AbortOptions
  ): Promise<Omit<RestoredFile, keyof TreeVersion>>
  /** Permanently deletes the removed files at or below `path`, and finds where their content stays. */
  purge(path: string, call?: AbortOptions): Promise<Omit<PurgedFiles, keyof TreeVersion>>
}

/** The roots of one tree. */
export interface TreeRoots extends TreeVersion {
  /** The name of the owner, or an empty string for the operators' tree. */
  readonly tree: string
  /** The folder `{files: <root>, removed: <the removed files>}`. Undefined while there are no removed files. */
  readonly outerRoot: CidString | undefined
}

/** A tree as a backup has saved it. */
export interface SavedTree {
  readonly tree: string
  /** The outer root if `isOuter` is set, and otherwise the root. */
  readonly cid: CidString
  readonly isOuter: boolean
  readonly copies: TreeCopies
  readonly keepMs?: number | undefined
  readonly isPublic?: boolean
}

export interface RollbackOptions extends AbortOptions {
  /** The root of the older version, as a confirmation. Without it, nothing is changed. */
  readonly to?: CidString | undefined
  /** What to do with the files that may have been purged. If there are any, the rollback is refused without it. */
  readonly doubtful?: 'keep' | 'drop' | undefined
}

/** Access to the trees of the operators and of all owners, for `erase`, backups and rollbacks. Owners cannot use it. */
export interface TreesApi {
  /** Lists the trees that were ever changed, after a read barrier. */
  list(call?: AbortOptions): Promise<readonly TreeRoots[]>
  /** Lists the trees whose current version no reachable peer can complete, and of which a peer has an older version. */
  lost(call?: AbortOptions): AsyncIterable<LostTree>
  /** Lists the public pins that share blocks with a private tree. It answers within seconds, and may be incomplete. */
  published(call?: AbortOptions): Promise<PublishedPins>
  /** Sets the retention period for later removals. Undefined selects `cluster.keep_removed`. */
  setRetention(tree: string, keepMs: number | undefined, call: AbortOptions): Promise<TreeState>
  /** Makes a tree public or private, with its past. */
  setPublic(tree: string, isPublic: boolean, call: AbortOptions): Promise<TreeState>
  /** Whether strangers can fetch content from this peer, as far as it knows. */
  readonly isPublic: boolean
  /** Takes a tree that `lost` lists back to its older version, without the files that were purged or erased since. */
  rollBack(tree: string, options: RollbackOptions): Promise<TreeRollback>
  /**
   * Adds a saved tree to the present one, in a subfolder unless that is empty. All its blocks must be on this peer, and
   * stay there until the call has resolved.
   */
  restore(saved: SavedTree, signal: AbortSignal): Promise<RestoredPin>
  /** Returns whether `restore` would make the saved tree public. It throws if `restore` would refuse its privacy. */
  restoresPublicly(saved: SavedTree, signal: AbortSignal): Promise<boolean>
  /**
   * Changes a tree without keeping any removed file, and without a check of the quota.
   *
   * @param edits - the paths of `files` are those of the tree, and the paths of `removed` begin below the folder
   *   `removed` of the outer root. The caller answers for the blocks of any CID that the edits bring in
   */
  rewrite(
    tree: string,
    edits: {
      readonly files: readonly TreeEdit[]
      readonly removed: readonly TreeEdit[]
      readonly copies?: TreeCopies | undefined
    },
    call?: AbortOptions
  ): Promise<TreeVersion>
}
