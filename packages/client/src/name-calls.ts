/** The methods of `QuorateClient.names`: the IPNS names whose keys the cluster has. */

import { BadRequestError } from './api/errors.ts'
import { type ClusterName, type KeyFileFormat, keyFormats, type NewKey, type RecordTimes } from './api/name-codec.ts'
import { nameRoutes } from './api/routes/names.ts'
import type { NameParams } from './api/routes/parameters.ts'
import type { AbortOptions, Requester } from './requester.ts'

/** @throws {BadRequestError} for a text that would make the request reach another route */
function named(name: string): NameParams {
  if (/^\.{0,2}$/.test(name)) throw new BadRequestError(`${JSON.stringify(name)} is neither a label nor a name`)
  return { name: name.replace(/^\/ipns\/(?=\w)/, '') }
}

/** `name` is a label or an IPNS name. A peer of a release without names answers each method with the error `route-not-found`. */
export class NameCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Sorted by label. */
  async list(options: AbortOptions = {}): Promise<readonly ClusterName[]> {
    const names: ClusterName[] = []
    for await (const name of this.#send.stream(nameRoutes.names, {}, {}, options)) names.push(name)
    return names
  }

  /** Makes a key on the servers. @throws {ApiError} `name-exists` */
  async create(label: string, options: NewKey & AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameCreate, named(label), options, options)
  }

  /** Points the name to a CID or path. It pins nothing. @throws {ApiError} `name-not-found` */
  async publish(name: string, value: string, options: RecordTimes & AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.namePublish, named(name), { ...options, value }, options)
  }

  /** Changes the label. The address stays. */
  async rename(name: string, to: string, options: AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameRename, named(name), { to }, options)
  }

  /** Deletes the key, which cannot be undone. @returns the name as it was */
  async remove(name: string, options: AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameRemove, named(name), {}, options)
  }

  /** @param key - a file of `export` or of `ipfs key export`, in either format */
  async import(label: string, key: Uint8Array, options: AbortOptions = {}): Promise<ClusterName> {
    return await this.#send.object(nameRoutes.nameImport, named(label), {}, options, key)
  }

  /** Returns the private key, which is not encrypted. */
  async export(name: string, options: { readonly format?: KeyFileFormat } & AbortOptions = {}): Promise<Uint8Array> {
    const query = { format: options.format ?? keyFormats[0] }
    return await this.#send.object(nameRoutes.nameExport, named(name), query, options)
  }
}
