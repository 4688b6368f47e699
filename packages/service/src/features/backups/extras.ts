/**
 * Converts access tokens and registered services to the JSON of a backup, and restores them from it. A restore never
 * replaces a token or service that the cluster already has.
 */

import { each, errorMessage } from '@quorate/base'
import { accessTokenCodec, BadRequestError, encodeJson } from '@quorate/client/api'
import type { BackupState, Member, StoredToken } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import * as z from 'zod'
import { decodeTokenRecord, encodeTokenRecord, tokenLimits } from '../../state/access/access-token.ts'
import { backupMethods } from './calls.ts'
import type { Peer } from './needs.ts'

/** The versions of the formats. In version 1 of the tokens, none is limited to an owner or to names. */
const VERSIONS = { services: 1, tokens: 2 } as const
const TOKENS_AT_ONCE = 16
const MAX_LISTED_TOKENS = 1000

const savedTokens = z.object({
  version: z.literal([1, VERSIONS.tokens]),
  tokens: z
    .array(z.looseObject({ sha256: z.string().regex(/^[0-9a-f]{64}$/) }))
    .max(tokenLimits.plain + tokenLimits.limited)
})

const savedNodes = z.object({
  version: z.literal(VERSIONS.services),
  nodes: z.array(
    backupMethods.restoreServices.request.extend({
      id: z.string(),
      name: z.string(),
      /** Set if the node did not report its services during the backup. It contains the reason. */
      error: z.string().optional(),
      /** With `error`, the number of services that the catalog has of the node. */
      unsaved: z.number().optional()
    })
  )
})

export class Extras {
  readonly #peer: Peer
  readonly #state: BackupState

  constructor(peer: Peer, state: BackupState) {
    this.#peer = peer
    this.#state = state
    const { rpc, services } = peer
    rpc.handle(backupMethods.services, async () => this.#ownServices())
    rpc.handle(backupMethods.restoreServices, async (saved) => [...(await services.restore(saved))])
  }

  async tokens(signal: AbortSignal): Promise<unknown> {
    const tokens = (await this.#state.tokens({ signal }))
      .toSorted((a, b) => (a.id < b.id ? -1 : 1))
      .map((token) => ({
        ...JSON.parse(encodeJson(accessTokenCodec.encode(token))),
        sha256: Buffer.from(token.hash).toString('hex')
      }))
    return { version: VERSIONS.tokens, tokens }
  }

  async restoreTokens(value: unknown, signal: AbortSignal): Promise<readonly string[]> {
    const tokens = readExtra('tokens', () => savedTokens.parse(value).tokens.map(tokenOf))
    const notes: string[] = []
    const restored: string[] = []
    const outcomes = new Map<StoredToken, Awaited<ReturnType<BackupState['restoreToken']>>>()
    const valid = tokens.filter(({ expireAtMs = Number.POSITIVE_INFINITY }) => expireAtMs > clusterClock.now())
    await each(valid, TOKENS_AT_ONCE, async (token) => {
      outcomes.set(token, await this.#state.restoreToken(token, { signal }))
    })
    for (const token of tokens) {
      const name = `${token.id} ${JSON.stringify(token.name)}`
      const outcome = outcomes.get(token) ?? 'expired'
      if (outcome === 'no-owner') notes.push(`token ${name} is left out, because there is no owner ${token.owner}`)
      if (outcome === 'restored') restored.push(name)
      if (outcome === 'expired') notes.push(`token ${name} is left out, because it has expired`)
      if (outcome === 'revoked') notes.push(`token ${name} is left out, because it was revoked`)
    }
    const unlisted = restored.splice(MAX_LISTED_TOKENS).length
    if (unlisted > 0) restored.push(`and ${unlisted} more`)
    const advice = 'If the earlier cluster has revoked one after the backup, revoke it here too'
    return restored.length === 0 ? notes : [...notes, `these tokens are valid again: ${restored.join(', ')}. ${advice}`]
  }

  async services(signal: AbortSignal): Promise<unknown> {
    const nodes = await Promise.all(
      this.#nodes().map(async ({ id, peername: name }) => {
        try {
          const saved =
            id === this.#peer.id
              ? this.#ownServices()
              : await this.#peer.rpc.call(id, backupMethods.services, null, { signal })
          return saved.services.length + saved.checks.length === 0 ? [] : [{ id, name, ...saved }]
        } catch (error) {
          signal.throwIfAborted()
          // The catalog knows the services of the node, but not how they were defined.
          const unsaved = (await this.#peer.publishedServices(id))?.services.length ?? 0
          return [{ id, name, services: [], checks: [], error: errorMessage(error), unsaved }]
        }
      })
    )
    return { version: VERSIONS.services, nodes: nodes.flat() }
  }

  /**
   * Restores the services of each saved node at the member with the same ID. If there is none, the member with the same
   * name is used, provided that the name is unique.
   */
  async restoreServices(value: unknown, signal: AbortSignal): Promise<readonly string[]> {
    const { rpc, services } = this.#peer
    const notes: string[] = []
    for (const { id, name, error, unsaved: _unsaved, ...saved } of readExtra(
      'services',
      () => savedNodes.parse(value).nodes
    )) {
      const named = this.#nodes().filter(({ peername }) => peername === name)
      const node = this.#nodes().find((member) => member.id === id) ?? (named.length === 1 ? named[0] : undefined)
      const label = `node ${JSON.stringify(name)}`
      try {
        if (error !== undefined) throw new Error(`it did not answer during the backup: ${error}`)
        if (node === undefined) throw new Error(`${named.length === 0 ? 'no' : 'more than one'} node has this name`)
        const reasons = await (node.id === this.#peer.id
          ? services.restore(saved)
          : rpc.call(node.id, backupMethods.restoreServices, saved, { signal }))
        notes.push(...reasons.map((reason) => `a definition of ${label} is left out: ${reason}`))
      } catch (failure) {
        signal.throwIfAborted()
        notes.push(`the services of ${label} are left out: ${errorMessage(failure)}`)
      }
    }
    return notes
  }

  #ownServices(): { services: unknown[]; checks: unknown[] } {
    // The round trip through JSON drops properties whose value is undefined.
    return JSON.parse(JSON.stringify(this.#peer.services.save()))
  }

  /**
   * Returns the members that can have services. Storing members publish none, and must not learn the service
   * definitions of other nodes.
   */
  #nodes(): readonly Member[] {
    return this.#peer.members.list().filter(({ storing }) => storing === undefined)
  }
}

/** Counts the services and checks in the result of `Extras.services`, including those of nodes that did not answer. */
export const countServices = (json: unknown): number =>
  savedNodes
    .parse(json)
    .nodes.reduce((sum, { services, checks, unsaved = 0 }) => sum + services.length + checks.length + unsaved, 0)

/** Converts a saved token to a record. Encoding and decoding the record validates it. */
const tokenOf = (json: { readonly sha256: string }): StoredToken =>
  decodeTokenRecord(encodeTokenRecord({ ...accessTokenCodec.decode(json), hash: Buffer.from(json.sha256, 'hex') }))

/**
 * Calls `parse` for one kind of a backup's data, and turns its failure into a `BadRequestError` that names the kind.
 */
export function readExtra<T>(kind: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    const issue = error instanceof z.ZodError ? error.issues[0] : undefined
    const reason = issue === undefined ? errorMessage(error) : `${issue.path.join('.') || 'it'}: ${issue.message}`
    throw new BadRequestError(`cannot read the ${kind} of the backup: ${reason}`, { cause: error })
  }
}
