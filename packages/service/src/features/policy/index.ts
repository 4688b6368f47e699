/**
 * The policy of the cluster (decision 0109): whether it is private, whether its APIs are closed, and how long removed
 * content is kept. This feature changes the rules in the replicated state, and brings them to each peer.
 * `cluster/access/peer-policy.ts` combines them with the peer's own file.
 */

import { Tasks } from '@quorate/base'
import { routes } from '@quorate/client/api'
import type { PolicyApi } from '@quorate/ports'
import { guardWrites } from '../../api/operations/guard-writes.ts'
import type { Feed } from '../../client-role/follow-stream.ts'
import { answer, relay } from '../../client-role/relay.ts'
import type { ClusterRules } from '../../state/policy/stored-policy.ts'
import type { Feature } from '../feature.ts'
import { policyCalls, policyMethods } from './calls.ts'
import { Learner } from './learner.ts'
import { LocalPolicy, ownReport } from './local-policy.ts'
import type { Peer, Server } from './needs.ts'

/** A starting peer waits at most this long for the policy. It then becomes READY with the rules that it has. */
const READY_MS = 5_000

const untilReady = (signal: AbortSignal): AbortSignal => AbortSignal.any([signal, AbortSignal.timeout(READY_MS)])

export const policy = {
  calls: [policyCalls, policyMethods],
  routes(server, { peer }) {
    server.object(routes.policy, ({ signal }) => peer.policy.get({ signal }))
    server.object(routes.policySet, ({ body, signal }) => peer.policy.set(body, { signal }))
  },
  async onServer(peer, server) {
    const local = new LocalPolicy({ ...peer, ...server })
    const learner = new Learner(peer, (signal) => local.confirmedRules(signal))
    const api = await onEveryPeer(peer, learner, local)
    const hear = (): void => learner.hear(local.rules())
    const unwatch = server.state.watchPolicy(hear)
    hear()
    peer.rpc.handle(policyMethods.read, (_request, { signal }) => local.confirmedRules(signal))
    const tasks = new Tasks()
    return {
      api,
      hooks: {
        async awaitPolicy(outer) {
          const signal = untilReady(outer)
          await local.readFiles(signal)
          await learner.idle(signal)
        }
      },
      openFeed: () => feedOf(local, server),
      start() {
        answer(policyCalls, local, server.checks)
        tasks.run((signal) => local.followFiles(signal))
      },
      async stop() {
        unwatch()
        await Promise.all([tasks.stop(), learner.stop()])
      }
    }
  },
  async onClient(peer, client) {
    const learner = new Learner(peer, (signal) =>
      client.link.call('read the policy', policyMethods.read, null, { signal })
    )
    return {
      api: await onEveryPeer(peer, learner, relay(policyCalls, client)),
      hooks: { awaitPolicy: (signal) => learner.idle(untilReady(signal)) },
      receiver: { receive: (row) => row.policy && learner.hear(row.policy) },
      stop: () => learner.stop()
    }
  }
} satisfies Feature<'policy', Peer, Server>

async function onEveryPeer(peer: Peer, learner: Learner, api: PolicyApi): Promise<{ policy: PolicyApi }> {
  peer.rpc.handle(policyMethods.report, (_request, { signal }) => ownReport(peer, signal))
  await learner.refuseKubo()
  return { policy: guardWrites(api, peer.refuseIfReadOnly, { reads: ['get'], writes: ['set'] }) }
}

/** Sends the rules to one client, at first and after each change. */
function feedOf(local: LocalPolicy, { state }: Server): Feed {
  let told: ClusterRules | undefined
  return {
    watch: (listener) => state.watchPolicy(listener),
    hasNews: () => told !== local.rules(),
    take() {
      told = local.rules()
      return { policy: told }
    }
  }
}
