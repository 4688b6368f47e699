/**
 * Protects the content of a peer that has outlived its cluster, and meets a rebuilt one with the same cluster ID (decision 0072). That cluster has not
 * removed the pins that it lacks, and this peer may have their last copies.
 */

import type { Logger } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import type { Founding, PeerIdString } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { noteCluster } from '@quorate/ipfs'
import { readFoundingId, writeFoundingId } from '../../node/data-folder/founding-file.ts'
import { type Group, readGroup } from '../../node/data-folder/group-file.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { backupFolder } from '../../node/data-folder/raft-folder.ts'
import { nameOfPeer } from '../peer-names.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { backUpData, takeTrackerBack } from './back-up-data.ts'
import type { BootstrapContext } from './context.ts'

/** Delays the start of a server while another one hangs. */
const ASK_TIMEOUT_MS = 3_000

/** Whether the content in the folder may belong to an earlier cluster. @param current - of the cluster that answers */
export async function isRebuilt(folder: string, current: Founding | undefined): Promise<boolean> {
  const known = await readFoundingId(folder)
  // An ID that a cluster got at an upgrade is no sign of a rebuild. If it has had one from its bootstrap, its members would know it.
  return known === undefined ? current?.foundedAtMs !== undefined : known !== current?.id
}

/** Makes the embedded node refuse to collect garbage if it ever loses its list of pins, as it does with the blocks of any other cluster. */
async function noteEarlierCluster({ folder }: ServiceConfig, clusterId: string, log: Logger): Promise<void> {
  await noteCluster(folderLayout(folder).ipfs, `${clusterId} before it was rebuilt`)
  log.warn(
    { clusterId },
    'the cluster was rebuilt since this peer was a member. The peer keeps the content that it has, also if the cluster does not pin it. Pin it again to use it'
  )
}

/** Called before a client joins. Without its list of held pins, the tracker does not remove the pins that the cluster lacks. */
export async function keepContentOfClient(
  config: ServiceConfig,
  { clusterId, founding }: { readonly clusterId: string; readonly founding?: Founding | undefined },
  log: Logger
): Promise<void> {
  const { folder } = config
  if ((await exists(folderLayout(folder).tracker)) && (await isRebuilt(folder, founding))) {
    await noteEarlierCluster(config, clusterId, log)
    await backUpData(config)
  }
  await writeFoundingId(folder, founding?.id)
}

/** Called when a server has joined, and its old data is in a backup. Only the cluster that it has left may remove the pins that it holds. */
export async function keepContentOfServer(
  config: ServiceConfig,
  { clusterId, founding }: { readonly clusterId: string; readonly founding?: Founding | undefined },
  log: Logger
): Promise<void> {
  const { folder, consensus } = config
  if (!(await isRebuilt(folder, founding))) await takeTrackerBack(config, clusterId)
  else if ((await readGroup(backupFolder(consensus.raft.dataFolder)))?.clusterId === clusterId)
    await noteEarlierCluster(config, clusterId, log)
}

/**
 * Keeps an old server out of the consensus of a rebuilt cluster. Both logs have the same cluster ID and the same names of nodes, so Raft would take
 * them for one. A server that has joined later, or again, has a name that the rebuilt cluster does not know.
 *
 * @throws {StartError} if a leader confirms that the cluster has another founding ID
 */
export async function refuseRebuiltCluster(
  group: Group,
  { config, network, peerstorePeers, stop }: BootstrapContext
): Promise<void> {
  const known = await readFoundingId(config.folder)
  if (known === undefined || group.name !== undefined || group.founders !== undefined) return
  const ask = async (peer: PeerIdString): Promise<PeerIdString[]> => {
    const signal = AbortSignal.any([stop, AbortSignal.timeout(ASK_TIMEOUT_MS)])
    const answer = await network.rpc.call(peer, rpcMethods.cluster.membership, null, { signal }).catch(() => undefined)
    const differs = answer?.founding !== undefined && answer.founding.id !== known
    return differs && answer.confirmed && answer.clusterId === group.clusterId ? [peer] : []
  }
  const [other] = (await Promise.all(peerstorePeers.filter((peer) => peer !== network.id).map(ask))).flat()
  if (other === undefined) return
  throw new StartError(
    `this server has the data of an earlier cluster: the cluster of ${nameOfPeer(other)} was rebuilt with the same list of peers. Nothing was changed. ` +
      'Save the pins of this server: quorate-service state export -f pins.json. Then run quorate-service state cleanup, and start it again. ' +
      'It keeps its content. Add the pins to the new cluster: quorate-ctl pin import pins.json'
  )
}
