/**
 * Reads and writes `ipfs-nodes.json`, which lists the IPFS nodes that may read content from this peer. The list
 * normally comes from the metrics of the members. The file lets a peer serve the members even if it restarts without a
 * majority and cannot get their metrics. The metrics later replace everything in the file, so the peer also starts if
 * the file is missing or damaged. Used by `swarm-peering.ts`.
 */

import { join } from 'node:path'
import { errorMessage, Lock, type Logger } from '@quorate/base'
import * as z from 'zod'
import { readChecked, writeChecked } from '../../node/data-folder/group-file.ts'

const FILE = 'ipfs-nodes.json'

const schema = z.object({
  /** The addresses of each member's IPFS node, keyed by the peer ID of the member. */
  members: z.record(z.string(), z.array(z.string()).readonly()),
  /** The IDs of the IPFS nodes in other datacenters that may read content from this peer. */
  readers: z.array(z.string()).readonly().optional(),
  /** The members that get no private content. */
  barred: z.array(z.string()).readonly().optional()
})

export type KnownNodes = z.infer<typeof schema>

export class KnownNodesFile {
  readonly #folder: string
  readonly #logger: Logger
  /** The current content of the file, as JSON. */
  #saved = JSON.stringify({ members: {} })
  readonly #saving = new Lock()
  #isFailing = false

  constructor(folder: string, logger: Logger) {
    this.#folder = folder
    this.#logger = logger
  }

  /** Reads the file. Returns undefined if it is missing or unreadable, and never rejects. */
  async read(): Promise<KnownNodes | undefined> {
    try {
      const nodes = await readChecked(join(this.#folder, FILE), schema)
      if (nodes !== undefined) this.#saved = JSON.stringify(nodes)
      return nodes
    } catch (error) {
      this.#logger.warn(`${errorMessage(error)}. The members will tell the addresses of their IPFS nodes again`)
      this.#saved = ''
      return undefined
    }
  }

  /** Writes the nodes if they have changed. Never rejects: a failure is logged once, and the next call tries again. */
  write(nodes: KnownNodes): Promise<void> {
    return this.#saving.run(async () => {
      const text = JSON.stringify(nodes)
      if (text === this.#saved) return
      try {
        await writeChecked(this.#folder, FILE, nodes)
        this.#saved = text
        this.#isFailing = false
      } catch (error) {
        if (!this.#isFailing) this.#logger.warn({ error: errorMessage(error) }, `cannot write ${FILE}`)
        this.#isFailing = true
      }
    })
  }

  /** Resolves when no write is running. */
  settled(): Promise<void> {
    return this.#saving.idle()
  }
}
