/** The names, services and tokens of a backup. The cluster defines their JSON, and this file only lists their items. */

import { accessTokenCodec } from '@quorate/client/api'
import { BackupError } from '../errors.ts'
import type { ExtraKind } from '../ports.ts'

export const extraKinds: readonly ExtraKind[] = ['names', 'services', 'tokens']

/** Something that a backup or a restore has left out, although the caller did not ask for that. */
export interface Omission<Kind extends string = ExtraKind> {
  readonly kind: Kind
  readonly count: number
  /** A clause that can follow "because". */
  readonly reason: string
}

export interface Item {
  /** Two items of one kind are the same if their IDs are. The ID of a name is its private key, so never show it. */
  readonly id: string
  readonly label: string
}

interface Saved {
  readonly names?: readonly { readonly key: string; readonly label: string }[]
  readonly tokens?: readonly unknown[]
  readonly nodes?: readonly {
    readonly name: string
    readonly error?: string
    /** With `error`, the number of services that the catalog has of the node. */
    readonly unsaved?: number
    readonly services: readonly { readonly id: string }[]
    readonly checks: readonly { readonly id: string }[]
  }[]
}

/** Lists the names, the services and checks, or the unexpired tokens in the JSON of that kind. */
export function itemsOf(kind: ExtraKind, json: unknown): readonly Item[] {
  const { names = [], tokens = [], nodes = [] } = (json ?? {}) as Saved
  if (kind === 'names') return names.map(({ key, label }) => ({ id: key, label }))
  if (kind === 'services')
    return nodes.flatMap(({ services, checks }) => [
      ...services.map(({ id }) => ({ id: `service ${id}`, label: id })),
      ...checks.map(({ id }) => ({ id: `check ${id}`, label: id }))
    ])
  return tokens
    .map((token) => accessTokenCodec.decode(token))
    .filter(({ expireAtMs = Number.POSITIVE_INFINITY }) => expireAtMs > Date.now())
    .map(({ id, name }) => ({ id, label: name }))
}

/** Counts the items of `wanted` that `present` lacks. Several nodes may each have a service with the same ID. */
export function countLacking(kind: ExtraKind, wanted: unknown, present: unknown): number {
  const unmatched = Map.groupBy(itemsOf(kind, present), ({ id }) => id)
  return itemsOf(kind, wanted).filter(({ id }) => unmatched.get(id)?.pop() === undefined).length
}

/** Returns the nodes that did not report their services. */
export const silentNodesOf = (services: unknown): NonNullable<Saved['nodes']> =>
  (((services ?? {}) as Saved).nodes ?? []).filter(({ error }) => error !== undefined)

/** @throws {BackupError} `bad-request` if a kind is both included and omitted */
export function checkChoice(included: readonly string[], omitted: readonly string[]): void {
  const both = included.find((kind) => omitted.includes(kind))
  if (both !== undefined) throw new BackupError(`the ${both} cannot be both included and omitted`, 'bad-request')
}
