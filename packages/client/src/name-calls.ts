/** The methods of `QuorateClient.names`, which manage the IPNS names whose keys the cluster stores. */

import { BadRequestError } from './api/errors.ts'
import { type ClusterName, type KeyFileFormat, keyFormats, type NewKey, type RecordTimes } from './api/name-codec.ts'
import { nameRoutes } from './api/routes/names.ts'
import type { NameParams } from './api/routes/parameters.ts'
import type { AbortOptions, Requester } from './requester.ts'

/**
 * Converts a label or IPNS name to the path parameter of a route.
 *
 * @throws {BadRequestError} if the text is empty, `.` or `..`, which would send the request to a different route
 */
function named(name: string): NameParams {
  if (/^\.{0,2}$/.test(name)) throw new BadRequestError(`${JSON.stringify(name)} is neither a label nor a name`)
  return { name: name.replace(/^\/ipns\/(?=\w)/, '') }
}

/**
 * Manages the cluster's IPNS names. The `name` argument of each method may be a label, such as `blog`, or an IPNS name.
 */
export class NameCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Lists the names, sorted by label. */
  async list(options: AbortOptions = {}): Promise<readonly ClusterName[]> {
    const names: ClusterName[] = []
    for await (const name of this.#send.stream(nameRoutes.names, {}, {}, options)) names.push(name)
    return names
  }

  /**
   * Creates a name with a new key, which is stored on the servers.
   *
   * @throws {ApiError} `name-exists` if the label is taken
   */
  async create(label: string, options: NewKey & AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameCreate, named(label), options, options)
  }

  /**
   * Points the name to a CID or path. This does not pin the content.
   *
   * @throws {ApiError} `name-not-found` if the cluster has no such name
   */
  async publish(name: string, value: string, options: RecordTimes & AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.namePublish, named(name), { ...options, value }, options)
  }

  /** Changes the label of a name. Its IPNS address stays the same. */
  async rename(name: string, to: string, options: AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameRename, named(name), { to }, options)
  }

  /**
   * Removes a name and deletes its key. This cannot be undone.
   *
   * @returns the removed name
   */
  async remove(name: string, options: AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameRemove, named(name), {}, options)
  }

  /**
   * Creates a name from an existing private key.
   *
   * @param key - the content of a key file from `export` or `ipfs key export`, in either key format
   */
  async import(label: string, key: Uint8Array, options: AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameImport, named(label), {}, options, key)
  }

  /** Returns the name's private key, unencrypted. */
  async export(name: string, options: { readonly format?: KeyFileFormat } & AbortOptions = {}): Promise<Uint8Array> {
    const query = { format: options.format ?? keyFormats[0] }
    return await this.#send.object(nameRoutes.nameExport, named(name), query, options)
  }
}
