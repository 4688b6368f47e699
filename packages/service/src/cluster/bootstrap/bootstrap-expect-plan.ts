/**
 * Decides what a server without a cluster does next, based on the servers that it knows through gossip. The functions
 * are pure, so each case can be a row in a table test. `wait-for-cluster.ts` calls them after each change.
 */

import type { KnownServer } from '../members/server-tags.ts'

export type NextStep =
  /** Join the cluster of these servers. */
  | { readonly type: 'join'; readonly through: readonly string[] }
  /** Form a new cluster of these servers. The list is sorted. */
  | { readonly type: 'form'; readonly voters: readonly string[] }
  /** Wait for a change. `isBlocked` means that the wait cannot end until an operator changes something. */
  | { readonly type: 'wait'; readonly reason: string; readonly isBlocked: boolean }

const wait = (reason: string, isBlocked = false): NextStep => ({ type: 'wait', reason, isBlocked })

/**
 * Returns the next step for a server without a cluster.
 *
 * @param self - this server. `hasLeft` means that it has left its cluster or was removed
 * @param others - the other live servers
 */
export function nextStep(self: KnownServer & { readonly hasLeft?: boolean }, others: readonly KnownServer[]): NextStep {
  const through = others.filter(({ clusterId }) => clusterId !== undefined).map(({ id }) => id)
  if (through.length > 0) return { type: 'join', through: through.sort() }
  const names = (servers: readonly KnownServer[]): string => servers.map(({ name }) => name).join(', ')
  if (self.hasLeft === true) {
    return wait(
      'this server has left its cluster, or was removed from it, so it will not form a new cluster. To join again, run `quorate-ctl join <address of a member>`. ' +
        'To start a new cluster, stop it and delete membership.json in its data folder'
    )
  }
  if (self.isFormer) {
    return wait(
      'this server was in a cluster and has lost its data, so it will not form a new cluster. To join again, run `quorate-ctl join <address of a member>`'
    )
  }
  const fresh = [self, ...others.filter(({ isFormer }) => !isFormer)]
  const counting = fresh.filter(({ expect }) => expect > 0)
  const [first] = counting
  if (first === undefined) {
    return wait(
      others.length === 0
        ? 'no other server is known. Join an existing cluster with `quorate-ctl join <address of a member>`, or start a cluster with --bootstrap-single or --bootstrap-expect'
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
  // Sorting makes all servers choose the same first members. Any remaining servers join the cluster afterwards.
  const voters = fresh.map(({ id }) => id).sort()
  return { type: 'form', voters: voters.slice(0, first.expect) }
}

/**
 * Returns a message that says what a client is waiting for while none of its known servers has a cluster. It is derived
 * from what those servers are waiting for.
 */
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

/**
 * A server's current view of a proposed list of first members. `later` means that it is still waiting. `never` means
 * that it knows an existing cluster or would choose different members.
 */
export type Opinion = 'agrees' | 'later' | 'never'

/**
 * Compares a proposed list of first members with this server's own plan.
 *
 * @param next - the step that this server would take now
 */
export function opinionOf(next: NextStep, voters: readonly string[]): Opinion {
  if (next.type === 'join') return 'never'
  if (next.type === 'wait') return 'later'
  return next.voters.join() === voters.join() ? 'agrees' : 'never'
}
