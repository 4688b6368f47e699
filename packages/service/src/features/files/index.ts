/**
 * The files feature: replicated folders, called trees, in which single files can be changed (decision 0082).
 *
 * - `tree-files.ts` has the operations, and `upload.ts` or `small-writes.ts` brings their content to the holders.
 * - `local-trees.ts` and `remote-trees.ts` take each change to the leader.
 * - `queue.ts` commits the changes there. `draft.ts` applies their edits, and `holders.ts` chooses the holders.
 * - `save-versions.ts` keeps deleted and overwritten files, and `upkeep.ts` lets them expire.
 * - `default-history.ts` drops the oldest of them when a quota or a disk needs the room.
 * - `disk-room.ts` decides when the disk of a holder needs it, and `held-history.ts` chooses the versions.
 * - `history.ts` finds the versions of a path, `removed-list.ts` lists them, and `purge.ts` deletes them.
 * - `webdav/` serves the trees over WebDAV. `local-locks.ts` takes its locks, and `lock-check.ts` enforces them.
 * - `published-search.ts` finds the public pins that share blocks with a private tree.
 * - `rollback.ts` takes a lost tree back to an older version, without the files that `left-out.ts` lists.
 */

import type { TreesApi } from '@quorate/ports'
import { answer, relay } from '../../client-role/relay.ts'
import { VisibilitySurvey } from '../../pins/copies/visibility-survey.ts'
import { refuseDenied } from '../../pins/requests/refuse-denied.ts'
import { DEFAULT_HISTORY_LEVEL, SAFE_DEFAULTS_LEVEL } from '../../state/feature-levels.ts'
import type { StoredTree } from '../../state/trees/stored-tree.ts'
import type { Feature, FeatureParts } from '../feature.ts'
import { bytesBesideTree, lastingBytes, refuseExcess } from '../owners/index.ts'
import { publishedCalls, treeMethods, treeReads, treeWrites } from './calls.ts'
import { broughtBy } from './change.ts'
import { awaitMinimum, leaseVersion } from './copies.ts'
import { type Retention, retentionOf } from './default-history.ts'
import { DiskRoom } from './disk-room.ts'
import { openDraft } from './draft.ts'
import { TreeHolders } from './holders.ts'
import type { TreeLink } from './link.ts'
import { bindingLocks } from './local-locks.ts'
import { LocalTrees, type LocalTreesComponents } from './local-trees.ts'
import { answerSearches } from './lost-files.ts'
import type { Peer, Server } from './needs.ts'
import { PublishedSearches } from './published-search.ts'
import { withPurged } from './purged-files.ts'
import { TreeQueue } from './queue.ts'
import { remoteTrees } from './remote-trees.ts'
import { restoresPublicly, restoreTree } from './restore-tree.ts'
import { Rollbacks } from './rollback.ts'
import { fileRoutes } from './routes.ts'
import { answerStore, storeVersion } from './store-elsewhere.ts'
import { TreeFiles } from './tree-files.ts'
import { TreeSpace } from './tree-space.ts'
import { Upkeep } from './upkeep.ts'

// Used by the takedown feature.
export { forkRemoved, removedRootOf } from './removed-files.ts'

type Api = 'files' | 'trees'

export const files = {
  calls: [treeReads, treeWrites, treeMethods, publishedCalls],
  routes: fileRoutes,
  onServer(peer, server) {
    const holders = new TreeHolders({ ...peer, ...server })
    const space = createSpace(peer, server)
    const retention = (tree: StoredTree): Retention =>
      retentionOf(tree, peer.policy.keepRemovedMs, server.consensus.hasLevel(DEFAULT_HISTORY_LEVEL))
    const queue = createQueue(peer, server, { holders, space, retention })
    const link = new LocalTrees({ ...peer, ...server, holders, queue, retention })
    // The worker's changes are the cluster's own, so a leader in follower mode makes them too.
    const own = { ...peer, link, refuseIfReadOnly: () => undefined }
    const upkeep = new Upkeep({
      trees: () => server.state.trees(),
      isLeader: server.isLeader,
      queue,
      space,
      connector: peer.connector,
      send: (tree, change, call) => new TreeFiles(own, tree).send(change, call),
      commonTime: (call) => server.servers.commonTime(call)
    })
    const stopWatching = server.raft.on('role', ({ role }) => {
      if (role !== 'leader') queue.endTerm()
      link.onLeader()
    })
    // The search has its own survey, so that it does not take the turns of new pins.
    const survey = new VisibilitySurvey({ ...peer, slackMs: () => server.consensus.slackMs() })
    const searches = new PublishedSearches({ ...peer, ...server, survey })
    const common = onEveryPeer(peer, link, searches, () => {
      link.answer()
      answer(publishedCalls, searches, server.checks)
    })
    return {
      ...common,
      workers: [upkeep],
      async stop() {
        stopWatching()
        await Promise.all([queue.stop(), searches.stop(), common.stop?.()])
      }
    }
  },
  onClient: (peer, client) =>
    onEveryPeer(peer, remoteTrees(client), relay(publishedCalls, client), () => answerSearches(peer))
} satisfies Feature<Api, Peer, Server>

function createSpace(peer: Peer, server: Server): TreeSpace {
  return new TreeSpace({
    add: (...stray) => peer.features.hooks.strays!.add(...stray),
    whenSwept: (owner, signal) => peer.features.hooks.strays!.whenSwept(owner, signal),
    quotaOf: (owner) => server.state.owners.all.get(owner)?.quotaBytes ?? 0,
    bytesBeside: (owner) => bytesBesideTree(server.state, owner),
    lastingBytesBeside: (owner, signal) => lastingBytes(server.state, owner, signal),
    claimedBytes: async (owner, cid) => (await server.state.owners.content(owner, cid))?.bytes ?? 0,
    refuseExcess(owner, addedBytes) {
      // The state machine judges a change that raises the usage.
      if (addedBytes <= 0) refuseExcess(server.state.owners.all.get(owner), addedBytes)
    }
  })
}

function createQueue(
  peer: Peer,
  server: Server,
  { holders, space, retention }: Pick<LocalTreesComponents, 'holders' | 'retention'> & { readonly space: TreeSpace }
): TreeQueue {
  const { connector, denyList } = peer
  return new TreeQueue({
    trees: () => server.state.trees(),
    consensus: server.consensus,
    isLeader: server.isLeader,
    recordsJobs: () => server.raft.status().level >= SAFE_DEFAULTS_LEVEL,
    recordsPast: () => server.consensus.hasLevel(DEFAULT_HISTORY_LEVEL),
    holders,
    space,
    draft(tree, signal) {
      const locks = () => bindingLocks(server.state, tree.id)
      return openDraft({ connector, denyList, ...retention(tree), locks }, tree, signal)
    },
    refuseDenied({ edits, isRewrite }) {
      if (isRewrite !== true) for (const cid of broughtBy(edits)) refuseDenied(denyList, cid)
    },
    lease: (version, to, call) => leaseVersion(peer, version, to, call),
    store: (blocks, to, call) => storeVersion(peer, blocks, to, call),
    async logPurged({ id: tree, revision }, entries, call) {
      const purged = withPurged(await server.state.purgedFrom(tree), entries)
      await server.consensus.logTree({ kind: 'tree-purged', tree, revision, purged }, call)
    },
    awaitCopies: (cid, placement, call) => awaitMinimum(peer, cid, placement, call)
  })
}

/** @param register - registers the handlers of the calls that depend on the role */
function onEveryPeer(
  peer: Peer,
  link: TreeLink,
  searches: Pick<TreesApi, 'published'>,
  register: () => void
): FeatureParts<Api> {
  const parts = { ...peer, link }
  const rollbacks = new Rollbacks(parts)
  const room = new DiskRoom(parts)
  return {
    hooks: { dropHistory: (signal, isRepeat) => room.make(signal, isRepeat) },
    stop: () => room.stop(),
    start() {
      register()
      room.start()
      rollbacks.answer()
      answerStore(peer)
    },
    api: {
      files: new TreeFiles(parts, ''),
      trees: {
        list: async (call = {}) => (await link.list(call)).map((tree) => ({ ...tree, outerRoot: tree.outerRoot })),
        lost: ({ signal = new AbortController().signal } = {}) => rollbacks.lost(signal),
        published: (call) => searches.published(call),
        rollBack: (tree, { signal = new AbortController().signal, ...options }) =>
          rollbacks.rollBack(tree, { ...options, signal }, (change) =>
            new TreeFiles(parts, tree).send(change, { signal })
          ),
        get isPublic() {
          return !peer.policy.isPrivate
        },
        async setRetention(tree, keepMs, call) {
          peer.refuseIfReadOnly()
          await link.keep(tree, keepMs, call)
          return await new TreeFiles(parts, tree).state(call)
        },
        async setPublic(tree, isPublic, call) {
          peer.refuseIfReadOnly()
          await link.setPublic(tree, isPublic, call)
          return await new TreeFiles(parts, tree).state(call)
        },
        restoresPublicly: async (saved, signal) =>
          restoresPublicly(await link.read(saved.tree, true, { signal }), saved),
        restore(saved, signal) {
          const tree = new TreeFiles(parts, saved.tree)
          const repair = () => tree.repair({ signal })
          return restoreTree({ ...parts, repair, send: (change) => tree.send(change, { signal }) }, saved, signal)
        },
        rewrite: (tree, { files: edits, removed, copies }, call = {}) =>
          new TreeFiles(parts, tree).send({ edits, removed, copies, isRewrite: true }, call)
      }
    },
    ofOwner: (owner) => ({ files: new TreeFiles(parts, owner) })
  }
}
