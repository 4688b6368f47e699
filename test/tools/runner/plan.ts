/** Decides which test files run, in which tier and in which order. Called by `run-tests.ts`. */

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { TIERS, type Tier } from '../../e2e/support/tier.ts'

export interface Group {
  readonly name: string
  /** Patterns of all its files. */
  readonly files: readonly string[]
  /** The tier of each file that `LISTED` does not name. So no file can be left out by mistake. */
  readonly tier: Tier
  /** The most milliseconds for one test, outside of the tier `release`. */
  readonly timeoutMs: number
}

/** In the order in which they begin. The short files are last, so that no processor is idle at the end. */
export const GROUPS: readonly Group[] = [
  { name: 'e2e', files: ['test/**/*.e2e.ts', 'packages/*/test/**/*.e2e.ts'], tier: 'long', timeoutMs: 600_000 },
  { name: 'simulation', files: ['packages/*/test/**/*.sim.ts', 'test/**/*.sim.ts'], tier: 'long', timeoutMs: 900_000 },
  { name: 'unit', files: ['packages/*/test/**/*.test.ts', 'test/**/*.test.ts'], tier: 'quick', timeoutMs: 180_000 }
]

const RELEASE_TIMEOUT_MS = 2 * 3_600_000

/** The files with other tiers than that of their group. A file with several tiers takes its counts from `QUORATE_TESTS`. */
export const LISTED: Readonly<Record<string, readonly Tier[]>> = {
  'packages/raft/test/damage/damage.sim.ts': ['long', 'release'],
  'packages/service/test/cluster/consensus/group-commit.sim.ts': ['long', 'release'],
  'packages/service/test/cluster/bootstrap/starts.sim.ts': ['long', 'release'],
  'packages/simulator/test/simulation/seeds.sim.ts': ['long', 'release'],
  'packages/simulator/test/simulation/full-seeds.sim.ts': ['long', 'release'],
  // The slowest unit tests, which would take `npm test` past its five minutes on a slow machine.
  'packages/backup/test/create.test.ts': ['long'],
  'packages/backup/test/interruptions.test.ts': ['long'],
  'packages/backup/test/older-targets.test.ts': ['long'],
  'packages/backup/test/restore/choose-backup.test.ts': ['long'],
  'packages/backup/test/shortened-files.test.ts': ['long'],
  'packages/backup/test/targets/encrypted-target.test.ts': ['long'],
  'packages/backup/test/targets/protected-bucket.test.ts': ['long'],
  'packages/backup/test/verify/next-part.test.ts': ['long'],
  'packages/backup/test/verify/verify-backups.test.ts': ['long'],
  'packages/base/test/turns.test.ts': ['long'],
  'packages/client/test/client.test.ts': ['long'],
  'packages/ctl/test/bin.test.ts': ['long'],
  'packages/ctl/test/get.test.ts': ['long'],
  'packages/ctl/test/help.test.ts': ['long'],
  'packages/ctl/test/main.test.ts': ['long'],
  'packages/discovery/test/consul/consul-api.test.ts': ['long'],
  'packages/gateway/test/embedded-node.test.ts': ['long'],
  'packages/gateway/test/http2.test.ts': ['long'],
  'packages/gateway/test/limits.test.ts': ['long'],
  'packages/gateway/test/routing/routing-api.test.ts': ['long'],
  'packages/gossip/test/gossip.test.ts': ['long'],
  'packages/http/test/access.test.ts': ['long'],
  'packages/http/test/http-listener.test.ts': ['long'],
  'packages/ipfs/test/dag/dag-walk.test.ts': ['long'],
  'packages/ipfs/test/dag/file-content.test.ts': ['long'],
  'packages/ipfs/test/dag/ipld-codecs.test.ts': ['long'],
  'packages/ipfs/test/deny/deny-list.test.ts': ['long'],
  'packages/ipfs/test/deny/node-restart.test.ts': ['long'],
  'packages/ipfs/test/edit/tree-editor.test.ts': ['long'],
  'packages/ipfs/test/embedded/exchange/block-client.test.ts': ['long'],
  'packages/ipfs/test/embedded/exchange/block-relay.test.ts': ['long'],
  'packages/ipfs/test/embedded/exchange/direct.test.ts': ['long'],
  'packages/ipfs/test/embedded/exchange/strangers.test.ts': ['long'],
  'packages/ipfs/test/embedded/reach/connection-limits.test.ts': ['long'],
  'packages/ipfs/test/embedded/routing/announcer.test.ts': ['long'],
  'packages/ipfs/test/embedded/routing/announcing-node.test.ts': ['long'],
  'packages/ipfs/test/embedded/routing/network-features.test.ts': ['long'],
  'packages/ipfs/test/embedded/routing/provider-fetch.test.ts': ['long'],
  'packages/ipfs/test/embedded/routing/public-node.test.ts': ['long'],
  'packages/ipfs/test/embedded/routing/routers.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/block-store.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/count-tables.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/disks.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/garbage.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/lost-blocks.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/marks.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/pack-tables.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/pin-sizes.test.ts': ['long'],
  'packages/ipfs/test/embedded/store/wipe.test.ts': ['long'],
  'packages/ipfs/test/embedded/thread/embedded-connector.test.ts': ['long'],
  'packages/ipfs/test/embedded/thread/pack-reader.test.ts': ['long'],
  'packages/ipfs/test/import/directory.test.ts': ['long'],
  'packages/ipfs/test/import/import-files.test.ts': ['long'],
  'packages/ipfs/test/import/leaves.test.ts': ['long'],
  'packages/ipfs/test/kubo/kubo-connector.test.ts': ['long'],
  'packages/ipfs/test/search/dag-search.test.ts': ['long'],
  'packages/raft/test/core/checkpoint.test.ts': ['long'],
  'packages/raft/test/core/interaction.test.ts': ['long'],
  'packages/raft/test/driver/driver.test.ts': ['long'],
  'packages/raft/test/driver/repair.test.ts': ['long'],
  'packages/raft/test/storage/segment-log.crash.test.ts': ['long'],
  'packages/raft/test/storage/segment-log.damage.test.ts': ['long'],
  'packages/raft/test/transport/identity.test.ts': ['long'],
  'packages/raft/test/transport/libp2p-transport.test.ts': ['long'],
  'packages/service/test/agent/migrations/migrate-repository.test.ts': ['long'],
  'packages/service/test/api/operations/cluster-peer.test.ts': ['long'],
  'packages/service/test/api/rest/add.test.ts': ['long'],
  'packages/service/test/api/rest/streams.test.ts': ['long'],
  'packages/service/test/api/rest/upload.test.ts': ['long'],
  'packages/service/test/cli/consul-options.test.ts': ['long'],
  'packages/service/test/cli/main.test.ts': ['long'],
  'packages/service/test/cli/settings.test.ts': ['long'],
  'packages/service/test/cluster/bootstrap/recover.test.ts': ['long'],
  'packages/service/test/cluster/members/rendezvous.test.ts': ['long'],
  'packages/service/test/cluster/network/stale-connections.test.ts': ['long'],
  'packages/service/test/cluster/rpc/payloads.test.ts': ['long'],
  'packages/service/test/content/upload/car-parts.test.ts': ['long'],
  'packages/service/test/features/backups/proxy.test.ts': ['long'],
  'packages/service/test/features/backups/role.test.ts': ['long'],
  'packages/service/test/features/backups/scheduled-backups.test.ts': ['long'],
  'packages/service/test/features/datacenters/mirrors/mirror.test.ts': ['long'],
  'packages/service/test/features/files/lost-files.test.ts': ['long'],
  'packages/service/test/features/owners/quota.test.ts': ['long'],
  'packages/service/test/features/takedown/variants.test.ts': ['long'],
  'packages/service/test/pins/allocation/spread.test.ts': ['long'],
  'packages/service/test/pins/placement/drain.test.ts': ['long'],
  'packages/service/test/pins/placement/repair.test.ts': ['long'],
  'packages/service/test/pins/shards/shard-claims.test.ts': ['long'],
  'packages/service/test/pins/tracker/comparisons.test.ts': ['long'],
  'packages/service/test/pins/tracker/tracker.test.ts': ['long'],
  'packages/service/test/state/owners.test.ts': ['long'],
  'packages/service/test/state/pinset-state.test.ts': ['long'],
  'packages/service/test/state/sessions.test.ts': ['long'],
  'packages/service/test/state/trees.test.ts': ['long'],
  'packages/simulator/test/bugs/load-core.test.ts': ['long'],
  'packages/simulator/test/gossip/group.test.ts': ['long'],
  'packages/simulator/test/simulation/determinism.test.ts': ['long'],
  'packages/simulator/test/simulation/overload.test.ts': ['long'],
  'packages/wire/test/library-patches/active.test.ts': ['long'],
  'packages/wire/test/links/links.test.ts': ['long'],
  'packages/wire/test/rpc/rpc.test.ts': ['long'],
  'packages/wire/test/streams/stream-socket.test.ts': ['long'],
  'packages/wire/test/tls/tls.test.ts': ['long'],
  'test/conformance/owner-difference.test.ts': ['long'],
  'test/conformance/surface/surface.test.ts': ['long'],
  'test/conformance/sync.test.ts': ['long'],
  'test/model/draw.test.ts': ['long'],
  'test/tools/import-rules.test.ts': ['long'],
  'test/tools/newer-node.test.ts': ['long'],
  'test/tools/run-tests.test.ts': ['long'],
  'test/tools/runner/run-file.test.ts': ['long'],

  'packages/simulator/test/exhaustive/exhaustive.sim.ts': ['release'],
  'packages/simulator/test/exhaustive/reductions.sim.ts': ['release'],
  'packages/simulator/test/simulation/full-mutations.sim.ts': ['release'],
  'test/attacks/events.e2e.ts': ['long', 'release'],
  'test/attacks/pins-and-uploads.e2e.ts': ['release'],
  'test/attacks/readers.e2e.ts': ['long', 'release'],
  'test/attacks/removed-peer.e2e.ts': ['release'],
  'test/containers/compose.e2e.ts': ['release'],
  'test/containers/kubernetes.e2e.ts': ['release'],
  'test/e2e/addresses.e2e.ts': ['release'],
  'test/e2e/agents.e2e.ts': ['release'],
  'test/e2e/consul-options.e2e.ts': ['release'],
  'test/e2e/slow-machines.e2e.ts': ['long', 'release'],
  'test/e2e/start.e2e.ts': ['release'],
  'test/e2e/damaged-folder.e2e.ts': ['long', 'release'],
  'test/e2e/consul-tools.e2e.ts': ['release'],
  'test/e2e/diverged.e2e.ts': ['release'],
  'test/e2e/doctor.e2e.ts': ['release'],
  'test/e2e/fifty-nodes.e2e.ts': ['release'],
  'test/e2e/first-start.e2e.ts': ['release'],
  'test/e2e/full-disk.e2e.ts': ['release'],
  'test/e2e/guides/bootstrap-expect.e2e.ts': ['release'],
  'test/e2e/guides/datacenters.e2e.ts': ['release'],
  'test/e2e/guides/joining-by-tag.e2e.ts': ['release'],
  'test/e2e/guides/manual-bootstrap.e2e.ts': ['release'],
  'test/e2e/guides/starting-a-cluster.e2e.ts': ['release'],
  'test/e2e/kill.e2e.ts': ['long', 'release'],
  'test/e2e/kubo-sites.e2e.ts': ['long', 'release'],
  'test/e2e/layouts/home-links.e2e.ts': ['long', 'release'],
  'test/e2e/layouts/ipv6.e2e.ts': ['release'],
  'test/e2e/layouts/lan.e2e.ts': ['quick'],
  'test/e2e/layouts/two-interfaces.e2e.ts': ['release'],
  'test/e2e/mirrors.e2e.ts': ['release'],
  'test/e2e/million-pins.e2e.ts': ['release'],
  'test/e2e/owners/apis.e2e.ts': ['long', 'release'],
  'test/e2e/owners/load.e2e.ts': ['release'],
  'test/e2e/owners/trees.e2e.ts': ['long', 'release'],
  'test/e2e/install/release.e2e.ts': ['release'],
  'test/e2e/install/container.e2e.ts': ['long', 'release'],
  'test/e2e/install/systemd.e2e.ts': ['release'],
  'test/e2e/install/helm.e2e.ts': ['release'],
  'test/e2e/package.e2e.ts': ['release'],
  'test/e2e/rolling-upgrade.e2e.ts': ['long', 'release'],
  'test/e2e/readme.e2e.ts': ['long', 'release'],
  'test/e2e/scheduled-backups.e2e.ts': ['release'],
  'test/e2e/takedown/files.e2e.ts': ['long', 'release'],
  'test/e2e/upgrade-datacenters.e2e.ts': ['release'],
  'test/e2e/uploads.e2e.ts': ['long', 'release'],
  'test/e2e/without-copy.e2e.ts': ['release'],
  'test/kubo/commands.e2e.ts': ['long', 'release'],
  'test/kubo/files.e2e.ts': ['long', 'release'],
  'test/nemesis/nemesis.e2e.ts': ['long', 'release'],
  'test/nemesis/trees.e2e.ts': ['long', 'release']
}

/** What one process runs. */
export interface Job {
  /** Relative to the root, with slashes. With `members`, it is their folder. */
  readonly file: string
  /** The files that share the process, in their order. */
  readonly members?: readonly string[]
  readonly tier: Tier
  readonly timeoutMs: number
}

export interface Selection {
  /** If it is undefined, each file runs once, in `long` if it has that tier and else in its first one. */
  readonly tier: Tier | undefined
  /** Parts of paths. Without a word and a tier, the files that are only in `release` are left out. */
  readonly words: readonly string[]
}

export function jobsOf(root: string, group: Group, { tier, words }: Selection): Job[] {
  const files = globSync([...group.files], { cwd: root, exclude: (path) => path.endsWith('node_modules') })
    .map((file) => file.replaceAll('\\', '/'))
    .filter((file) => words.length === 0 || words.some((word) => file.includes(word)))
    .sort()
  return files.flatMap((file) => {
    const tiers = LISTED[file] ?? [group.tier]
    const chosen = tier ?? (tiers.includes('long') ? 'long' : TIERS.find((each) => tiers.includes(each))!)
    if (!tiers.includes(chosen) || (chosen === 'release' && tier === undefined && words.length === 0)) return []
    return [{ file, tier: chosen, timeoutMs: chosen === 'release' ? RELEASE_TIMEOUT_MS : group.timeoutMs }]
  })
}

/** The folder whose unit tests share a process: `test` of a package, or a folder in it. The named ones are too large for one. */
const SHARED_FOLDER = /^packages\/[^/]+\/test\/((?:embedded|cluster|features)\/)?([^/]+\/)?(?=.*\.test\.ts$)/
/** Signs that a file changes or measures its whole process. `t.mock` is not one, because it ends with its test. */
const NEEDS_OWN_PROCESS =
  /(?<!\.)\bmock\.|syncBuiltinESMExports|node:v8|process\.(on\(|memoryUsage|cpuUsage|getActiveResourcesInfo)|self\/fd/

/** Merges the jobs of the quick unit tests in each folder, because loading the libraries takes longer than most of these files run. */
export function shareProcesses(root: string, jobs: readonly Job[]): Job[] {
  const byProcess = Map.groupBy(jobs, ({ file, tier }) => {
    const folder = tier === 'quick' ? SHARED_FOLDER.exec(file)?.[0] : undefined
    const isAlone = folder === undefined || NEEDS_OWN_PROCESS.test(readFileSync(join(root, file), 'utf8'))
    return isAlone ? file : folder
  })
  return [...byProcess].map(([folder, shared]) =>
    shared.length === 1 ? shared[0]! : { ...shared[0]!, file: folder, members: shared.map(({ file }) => file) }
  )
}
