/**
 * Prepares the data folder for `quorate-service agent`, which can start without a previous `init`. Called by
 * `agent/run.ts`.
 */

import { exists } from '@quorate/base/disk'
import { applyEnvironment, applySettings, type ConfigSetting, type Environment } from '@quorate/config'
import { saveConfig } from './config-file.ts'
import { createIdentity, saveIdentity } from './identity.ts'
import { kuboIn, newDocument } from './new-document.ts'
import { refuseOthersFolder } from './ownership.ts'
import { folderLayout, makePrivateFolder } from './paths.ts'

/**
 * Writes `service.json` and `identity.json` if they do not exist. The configuration gets a secret only if
 * `CLUSTER_SECRET` or a setting gives one, because a node with a random secret could not join any cluster.
 *
 * @param name - the option with which the user specified the folder, such as `-data-dir`, for error messages
 * @returns whether a new configuration was written
 */
export async function prepareAgentFolder(
  folder: string,
  env: Environment,
  name = 'the data folder',
  settings: readonly ConfigSetting[] = []
): Promise<boolean> {
  const layout = folderLayout(folder)
  await refuseOthersFolder(folder)
  await makePrivateFolder(folder, name)
  const isNew = !(await exists(layout.config))
  if (isNew) {
    const document = await newDocument(folder, env, kuboIn(settings))
    applyEnvironment(document, env)
    applySettings(document, settings)
    await saveConfig(folder, document)
  }
  if (!(await exists(layout.identity)) && env.CLUSTER_PRIVATEKEY === undefined)
    await saveIdentity(folder, await createIdentity())
  return isNew
}
