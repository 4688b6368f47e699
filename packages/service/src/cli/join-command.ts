/** `quorate-service join <invitation>`: configures this machine as a member of the cluster that has invited it. The daemon then starts and joins. */

import { acceptInvitation } from '../access/accept-invitation.ts'
import { exists } from '../config/exists.ts'
import { createIdentity, loadIdentity, saveIdentity } from '../config/identity.ts'
import { initFolder } from '../config/init.ts'
import { folderLayout, makePrivateFolder } from '../config/paths.ts'
import { StartError } from '../errors.ts'
import type { CommandIo } from './io.ts'

/**
 * @returns addresses of members, for `--bootstrap`
 * @throws {StartError} if the folder has a configuration already, or the cluster refuses. Then no configuration was written
 */
export async function prepareJoin(folder: string, invitation: string, io: CommandIo): Promise<readonly string[]> {
  const layout = folderLayout(folder)
  if (await exists(layout.config))
    throw new StartError(
      `${layout.config} exists, so this machine is configured already. Start it with \`quorate-service daemon\`, or join with another folder: --config`
    )
  await makePrivateFolder(folder)
  // Saved first, because only this identity can use the invitation again if the answer is lost.
  if (!(await exists(layout.identity)) && io.env.CLUSTER_PRIVATEKEY === undefined)
    await saveIdentity(folder, await createIdentity())
  const { privateKey } = await loadIdentity(folder, io.env)
  const { secret, datacenter, addresses } = await acceptInvitation(invitation, privateKey)
  await initFolder({
    folder,
    env: { CLUSTER_DATACENTER: datacenter, ...io.env, CLUSTER_SECRET: secret },
    confirmOverwrite: async () => false,
    say: (message) => io.err(`${message}\n`)
  })
  const [answered] = addresses
  io.err(
    `joining through ${answered}. If this fails, repeat it: quorate-service daemon --bootstrap ${addresses.join()}\n`
  )
  return addresses
}
