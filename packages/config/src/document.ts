/**
 * Creates the content of the `service.json` of a new peer. It contains the default of every key that has an effect in this version, except for
 * keys that are rarely set, which IPFS Cluster leaves out as well.
 */

import { fallbackOf, type JsonObject, type JsonValue, jsonKey, type Shape } from './field.ts'
import { type SectionSpec, sections } from './schema.ts'

/** The IPFS node of a new peer: the embedded one, or a Kubo daemon whose RPC API has this address. */
export type IpfsChoice =
  | { readonly kind: 'embedded' }
  | { readonly kind: 'ipfshttp'; readonly nodeMultiaddress: string }

/** A document with all defaults. The secret is empty; the caller must set it. */
export function defaultDocument(ipfs: IpfsChoice): JsonObject {
  const document: JsonObject = {}
  for (const [name, section] of Object.entries<SectionSpec>(sections)) {
    if (section.status !== 'served' || name === 'backup') continue
    if ((name === 'embedded' || name === 'ipfshttp') && name !== ipfs.kind) continue
    const values = defaultsOf(section.shape)
    if ((name === 'ipfshttp' || name === 'ipfsproxy') && ipfs.kind === 'ipfshttp')
      values.node_multiaddress = ipfs.nodeMultiaddress
    const [first, second] = section.path
    if (second === undefined) {
      document[first] = values
    } else {
      document[first] = { ...(document[first] as JsonObject | undefined), [second]: values }
    }
  }
  return document
}

function defaultsOf(shape: Shape): JsonObject {
  const values: JsonObject = {}
  for (const [name, entry] of Object.entries(shape)) {
    const key = jsonKey(name, entry)
    if (entry.kind === 'group') {
      const members = defaultsOf(entry.members)
      if (Object.keys(members).length > 0) values[key] = members
    } else if (entry.options.inert !== true && entry.options.omit !== true) {
      values[key] = bare(fallbackOf(entry), entry.allowed)
    }
  }
  return values
}

/** Writes a list with a single address as a string, as IPFS Cluster does. */
function bare(value: JsonValue, allowed: string): JsonValue {
  return Array.isArray(value) && value.length === 1 && allowed.startsWith('a multiaddress') ? value[0]! : value
}
