/**
 * Protects the content of a peer whose cluster was lost and then rebuilt with the same cluster ID (decision 0072). A
 * pin that is missing from the rebuilt cluster was never deliberately removed, and this peer may have the last copy of
 * its content.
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

/** The timeout for asking another server. A server that hangs delays this server's start by this long. */
const ASK_TIMEOUT_MS = 3_000

/**
 * Returns whether the content in the folder may belong to an earlier cluster that has since been rebuilt.
 *
 * @param current - the founding ID of the cluster that this peer is talking to now
 */
export async function isRebuilt(folder: string, current: Founding | undefined): Promise<boolean> {
  const known = await readFoundingId(folder)
  // If this peer knows no founding ID, the cluster may have got its ID during an upgrade, which does not indicate a
  // rebuild. But if the cluster has had the ID since its bootstrap (`foundedAtMs` is set), all its members would know
  // the ID.
  return known === undefined ? current?.foundedAtMs !== undefined : known !== current?.id
}

/**
 * Marks the existing blocks as belonging to an earlier cluster. The embedded node then refuses to collect garbage if it
 * ever loses its list of pins, just as it does for blocks from any other cluster.
 */
async function noteEarlierCluster({ folder }: ServiceConfig, clusterId: string, log: Logger): Promise<void> {
  await noteCluster(folderLayout(folder).ipfs, `${clusterId} before it was rebuilt`)
  log.warn(
    { clusterId },
    'the cluster was rebuilt since this peer was a member. The peer keeps the content that it has, also if the cluster does not pin it. Pin it again to use it'
  )
}

/**
 * Protects the content of a client before it joins. If the cluster was rebuilt, the tracker's list of held pins is
 * moved to a backup. Without that list, the tracker does not remove the pins that the cluster lacks.
 */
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

/**
 * Protects the content of a server that has just joined and has moved its old data to a backup. The tracker's list of
 * held pins is restored only if this is the very cluster that the server left, because no other cluster may remove
 * those pins.
 */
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
 * Prevents a server of the lost cluster from taking part in the consensus of the rebuilt cluster. Both logs have the
 * same cluster ID and the same node names, so Raft would treat them as one log. A server that joined or rejoined later
 * needs no check, because the rebuilt cluster does not know its name.
 *
 * @throws {StartError} if a leader confirms that the cluster has a different founding ID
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
      'Save the pins of this server: quorate-service state export -f pins.json --stale. Then run quorate-service state cleanup, and start it again. ' +
      'It keeps its content. Add the pins to the new cluster: quorate-ctl pin import pins.json'
  )
}
