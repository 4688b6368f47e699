/**
 * Decides what a server without a cluster does next, from the members that it knows by gossip. Pure: each case is a row in a test. Called by
 * `cluster/bootstrap/wait-for-cluster.ts` after each change.
 */

import type { KnownServer } from '../members/server-tags.ts'

export type NextStep =
  /** Join the cluster of these servers. */
  | { readonly type: 'join'; readonly through: readonly string[] }
  /** Form a cluster of these servers, sorted. */
  | { readonly type: 'form'; readonly voters: readonly string[] }
  /** Wait for a change. `isBlocked`: an operator has to change something. */
  | { readonly type: 'wait'; readonly reason: string; readonly isBlocked: boolean }

const wait = (reason: string, isBlocked = false): NextStep => ({ type: 'wait', reason, isBlocked })

/** @param self - this server. `hasLeft`: it has left its cluster, or was removed. @param others - the other servers that are alive */
export function nextStep(self: KnownServer & { readonly hasLeft?: boolean }, others: readonly KnownServer[]): NextStep {
  const through = others.filter(({ clusterId }) => clusterId !== undefined).map(({ id }) => id)
  if (through.length > 0) return { type: 'join', through: through.sort() }
  const names = (servers: readonly KnownServer[]): string => servers.map(({ name }) => name).join(', ')
  if (self.hasLeft === true) {
    return wait(
      'this server has left its cluster, or was removed from it, so it forms no new one. To join again, run `quorate-ctl join <address of a member>`. ' +
        'To start a new cluster, stop it and delete membership.json in its data folder'
    )
  }
  if (self.isFormer) {
    return wait(
      'this server was in a cluster and has lost its data, so it forms no new one. Join it with a member of the cluster'
    )
  }
  const fresh = [self, ...others.filter(({ isFormer }) => !isFormer)]
  const counting = fresh.filter(({ expect }) => expect > 0)
  const [first] = counting
  if (first === undefined) {
    return wait(
      others.length === 0
        ? 'no other server is known. Join this one with a member of a cluster, or start a cluster with --bootstrap-single or --bootstrap-expect'
        : `${names(others)} ${others.length === 1 ? 'has' : 'have'} no cluster either. Start one server with --bootstrap-single, or all with --bootstrap-expect`
    )
  }
  const different = counting.find(({ expect }) => expect !== first.expect)
  if (different !== undefined) {
    return wait(
      `--bootstrap-expect is ${first.expect} on ${first.name} and ${different.expect} on ${different.name}. Start both with the same number`,
      true
    )
  }
  const missing = first.expect - fresh.length
  if (missing > 0) {
    return wait(
      `waiting for ${missing} more ${missing === 1 ? 'server' : 'servers'}: have ${fresh.length} of ${first.expect} (${names(fresh)})`
    )
  }
  // All servers choose the same ones. The others join them afterwards.
  const voters = fresh.map(({ id }) => id).sort()
  return { type: 'form', voters: voters.slice(0, first.expect) }
}

/** What a client waits for, if the servers that it knows have no cluster. It follows from what those servers wait for. */
export function clientWaitsFor(servers: readonly KnownServer[]): string {
  const sorted = servers.toSorted((a, b) => Number(a.isFormer) - Number(b.isFormer) || (a.name < b.name ? -1 : 1))
  const [first, ...others] = sorted
  if (first === undefined)
    return 'this client knows no server of a cluster yet. Join it with any node: quorate-ctl join <address>'
  const names = sorted.map(({ name }) => name).join(', ')
  const joined = `this client has joined ${names}, which ${others.length === 0 ? 'has' : 'have'} no cluster yet`
  if (first.isFormer) return `${joined}. See why: quorate-ctl info on ${first.name}`
  if (sorted.every(({ isFormer, expect }) => isFormer || expect === 0))
    return `${joined}. Start one server with --bootstrap-single, or all with --bootstrap-expect`
  const next = nextStep(first, others)
  return `${joined}: ${next.type === 'wait' ? next.reason : 'they are forming one'}`
}

/** What a server thinks of a list of first members now. `never`: it knows a cluster, or would choose other members. */
export type Opinion = 'agrees' | 'later' | 'never'

/** @param next - what the server itself would do now */
export function opinionOf(next: NextStep, voters: readonly string[]): Opinion {
  if (next.type === 'join') return 'never'
  if (next.type === 'wait') return 'later'
  return next.voters.join() === voters.join() ? 'agrees' : 'never'
}
