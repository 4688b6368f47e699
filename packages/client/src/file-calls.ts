/** The methods of `QuorateClient.files`, which read and change the tree of the caller. */

import { readObjectAnswer } from './answers.ts'
import type { AddedOutput } from './api/add-codec.ts'
import type { AddOptions } from './api/add-options.ts'
import { type ContentListing, type FileStat, listingLimits } from './api/content-codec.ts'
import type {
  FileVersion,
  FindStep,
  LostTree,
  PublishedPins,
  PurgedFiles,
  RemovedFile,
  RestoredFile,
  SyncedVersion,
  TreeRepair,
  TreeRollback,
  TreeStatus,
  TreeVersion
} from './api/file-codec.ts'
import { findLimits } from './api/file-codec.ts'
import type {
  FileCondition,
  MkdirOptions,
  MoveFileOptions,
  PlaceFileOptions,
  RemoveFileOptions,
  RepairFilesOptions,
  RestoreFileOptions,
  RollbackFilesOptions,
  TouchFileOptions,
  WriteFileOptions
} from './api/routes/files.ts'
import { routes } from './api/routes.ts'
import { type ListOptions, type ReadOptions, readBytes } from './content-calls.ts'
import { type AddContent, type AddSource, createBoundary, encodeMultipart } from './multipart.ts'
import type { AbortOptions, Requester } from './requester.ts'
import { type AddCallOptions, upload } from './upload.ts'

/**
 * A path in the tree begins with a slash. Anything else causes a `SyntaxError`. Every change is atomic, and resolves
 * with the new root when it has its minimum number of copies.
 */
export class FileCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  async status(options: AbortOptions = {}): Promise<TreeStatus> {
    return await this.#send.object(routes.filesStatus, {}, {}, options)
  }

  /** @throws {ApiError} `content-not-found` if the path does not exist */
  async stat(path: string, options: AbortOptions = {}): Promise<FileStat> {
    return await this.#send.object(routes.filesStat, {}, { path }, options)
  }

  /** Returns the CID of a path. Unlike in Kubo, there is nothing to write, because every change is stored at once. */
  async flush(path = '/', options: AbortOptions = {}): Promise<string> {
    return (await this.stat(path, options)).cid
  }

  /**
   * Describes a path, and lists one page of a folder. To read the same version of the folder to its end even if it
   * changes, pass the result's `path` and `next` to `content.list`.
   */
  async list(path = '/', options: ListOptions = {}): Promise<ContentListing> {
    const query = { path, after: options.after, limit: options.limit ?? listingLimits.default }
    return await this.#send.object(routes.filesList, {}, query, options)
  }

  /**
   * Searches a folder and its subfolders for names that contain a text, without regard to case and to Unicode's normal
   * forms. `*` stands for any characters. Leaving the loop ends the search.
   */
  find(
    path: string,
    name: string,
    options: AbortOptions & { readonly limit?: number | undefined } = {}
  ): AsyncGenerator<FindStep> {
    return this.#send.stream(routes.filesFind, {}, { path, name, limit: options.limit ?? findLimits.default }, options)
  }

  /** Like `content.read`, for a path in the tree. */
  read(
    path: string,
    options: Pick<ReadOptions, 'signal' | 'format' | 'offset' | 'length'> = {}
  ): AsyncGenerator<Uint8Array> {
    const query = { path, format: options.format }
    return readBytes(options, (headers) =>
      this.#send.exchange(routes.filesRead, {}, query, options, undefined, headers)
    )
  }

  /** Writes into a file, like Kubo's `files write`. To create or replace a whole file, set `create` and `truncate`. */
  async write(path: string, content: AddContent, options: AbortOptions & WriteFileOptions = {}): Promise<TreeVersion> {
    const boundary = createBoundary()
    const encode = () => encodeMultipart([{ path: 'file', content }], boundary)
    const isStream = typeof content === 'object' && Symbol.asyncIterator in content
    const contentType = `multipart/form-data; boundary=${boundary}`
    const payload = { contentType, stream: encode(), ...(!isStream && { again: encode }) }
    const exchange = await this.#send.exchange(routes.filesWrite, {}, { ...options, path }, options, payload)
    return await readObjectAnswer(exchange, routes.filesWrite.answer.codec)
  }

  /**
   * Uploads files and folders like `QuorateClient.add`, and puts them into the tree in one change. The last item has
   * the new root in `tree`. The upload is also pinned only if `noPin` is false.
   *
   * @param path - where the file or folder is put. If it ends with a slash, it is the folder that gets them all
   */
  add(
    path: string,
    sources: Iterable<AddSource> | AsyncIterable<AddSource>,
    add: Partial<AddOptions> & PlaceFileOptions = {},
    options: AddCallOptions = {}
  ): AsyncGenerator<AddedOutput> {
    return upload(this.#send, { route: routes.filesAdd, params: {} }, sources, { noPin: true, ...add, path }, options)
  }

  async mkdir(path: string, options: AbortOptions & MkdirOptions = {}): Promise<TreeVersion> {
    return await this.#send.object(routes.filesMkdir, {}, { ...options, path }, options)
  }

  /**
   * @param from - a path in the tree, or an `/ipfs/` or `/ipns/` path, whose content is fetched first. Write
   *   `//ipfs/…` for a folder of the tree that is called `ipfs`
   * @param to - if it ends with a slash, the last name of `from` is appended
   */
  async cp(from: string, to: string, options: AbortOptions & PlaceFileOptions = {}): Promise<TreeVersion> {
    return await this.#send.object(routes.filesCopy, {}, { ...options, from, to }, options)
  }

  /** Replaces a file at `to`, or moves into a folder at `to`. */
  async mv(from: string, to: string, options: AbortOptions & MoveFileOptions = {}): Promise<TreeVersion> {
    return await this.#send.object(routes.filesMove, {}, { ...options, from, to }, options)
  }

  async rm(path: string, options: AbortOptions & RemoveFileOptions = {}): Promise<TreeVersion> {
    return await this.#send.object(routes.filesRemove, {}, { ...options, path }, options)
  }

  /** @param mode - the permissions, such as `0o644`. 0 removes them */
  async chmod(path: string, mode: number, options: AbortOptions & FileCondition = {}): Promise<TreeVersion> {
    return await this.#send.object(routes.filesChmod, {}, { ...options, path, mode }, options)
  }

  async touch(path: string, options: AbortOptions & TouchFileOptions = {}): Promise<TreeVersion> {
    return await this.#send.object(routes.filesTouch, {}, { ...options, path }, options)
  }

  /** Sets the replication factors, and waits for the minimum. -1 means all peers, and 0 the cluster's default. */
  async setCopies(min: number, max = min, options: AbortOptions = {}): Promise<TreeVersion> {
    return await this.#send.object(routes.filesCopies, {}, { min, max }, options)
  }

  /** Makes every holder read its whole copy, and fetch damaged blocks again. */
  async repair(options: AbortOptions & RepairFilesOptions = {}): Promise<TreeRepair> {
    return await this.#send.object(routes.filesRepair, {}, options, options)
  }

  /** Lists the trees of the operators and of all owners whose current version is lost, but that have an older one. */
  lost(options: AbortOptions = {}): AsyncGenerator<LostTree> {
    return this.#send.stream(routes.filesLost, {}, {}, options)
  }

  /** Lists the public pins that share blocks with a private tree. It needs the role `admin`. */
  async published(options: AbortOptions = {}): Promise<PublishedPins> {
    return await this.#send.object(routes.filesPublished, {}, {}, options)
  }

  /** Takes a tree that `lost` lists back to its older version. Without `to`, it only describes the rollback. */
  async rollback(options: AbortOptions & RollbackFilesOptions = {}): Promise<TreeRollback> {
    return await this.#send.object(routes.filesRollback, {}, options, options)
  }

  /** Sets the retention period of the operators' tree or of an owner's, in milliseconds. It needs the role `admin`. */
  async keep(
    period: number | 'default',
    options: AbortOptions & { readonly owner?: string | undefined } = {}
  ): Promise<TreeStatus> {
    return await this.#send.object(routes.filesKeep, {}, { ...options, period }, options)
  }

  /** Makes the operators' tree or an owner's public or private, with its removed files. It needs the role `admin`. */
  async setPublic(
    isPublic: boolean,
    options: AbortOptions & { readonly owner?: string | undefined; readonly withRemoved?: boolean } = {}
  ): Promise<TreeStatus> {
    return await this.#send.object(routes.filesPublic, {}, { ...options, isPublic }, options)
  }

  /** Finds the last sync up to a time whose destination contains a path. */
  async synced(path: string, atMs: number, options: AbortOptions = {}): Promise<SyncedVersion> {
    return await this.#send.object(routes.filesSynced, {}, { path, atMs }, options)
  }

  /**
   * Lists the deleted and overwritten files at or below a path that can still be restored. With `search`, it lists the
   * paths that contain this text, also those inside deleted folders.
   */
  removed(
    path = '/',
    options: AbortOptions & { readonly search?: string | undefined } = {}
  ): AsyncGenerator<RemovedFile> {
    return this.#send.stream(routes.filesRemoved, {}, { path, search: options.search }, options)
  }

  /** Lists each CID that the tree or its past has at a path, for example to erase all versions of a file. */
  versions(path: string, options: AbortOptions = {}): AsyncGenerator<FileVersion> {
    return this.#send.stream(routes.filesVersions, {}, { path }, options)
  }

  async restore(path: string, options: AbortOptions & RestoreFileOptions = {}): Promise<RestoredFile> {
    // For 0.26.0: it ignores `since`, and would replace the whole folder with its newest version.
    const removedAtMs = options.removedAtMs ?? options.sinceMs
    return await this.#send.object(routes.filesRestore, {}, { ...options, removedAtMs, path }, options)
  }

  /** Permanently deletes the removed files at or below a path. */
  async purge(path: string, options: AbortOptions = {}): Promise<PurgedFiles> {
    return await this.#send.object(routes.filesPurge, {}, { path }, options)
  }
}
