/**
 * Creates the content of `service.json` for a new peer. It contains the default of every key that has an effect. Keys
 * that are rarely set are left out, as in IPFS Cluster.
 */

import { fallbackOf, type JsonObject, type JsonValue, jsonKey, type Shape } from './field.ts'
import { type SectionSpec, sections } from './schema.ts'
import { writeAt } from './settings.ts'

/** Which IPFS node a new peer uses: the embedded node, or a Kubo daemon whose RPC API is at `nodeMultiaddress`. */
export type IpfsChoice =
  | { readonly kind: 'embedded' }
  | { readonly kind: 'ipfshttp'; readonly nodeMultiaddress: string }

/** Returns the content of `service.json` with all defaults. The cluster secret is empty, so the caller must set it. */
export function defaultDocument(ipfs: IpfsChoice): JsonObject {
  const document: JsonObject = {}
  for (const [name, section] of Object.entries<SectionSpec>(sections)) {
    if (section.status !== 'served' || name === 'backup') continue
    if ((name === 'embedded' || name === 'ipfshttp') && name !== ipfs.kind) continue
    const values = defaultsOf(section.shape)
    if ((name === 'ipfshttp' || name === 'ipfsproxy') && ipfs.kind === 'ipfshttp')
      values.node_multiaddress = ipfs.nodeMultiaddress
    writeAt(document, section.path, values)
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
