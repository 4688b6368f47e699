/**
 * Reads the configuration of a daemon, and applies the command-line options that choose its addresses. Called at the
 * start and at each reload.
 */

import {
  chooseAddresses,
  listenForClients,
  loadAndObserve,
  type RunDaemonOptions,
  type ServiceConfig,
  withOwnHostNames
} from '@quorate/config'
import { readConsulKeys, withConsulAddresses } from '@quorate/config/consul'
import { StartError } from '@quorate/config/errors'
import { checkConsulKeys } from './consul-settings.ts'

export async function readConfig(options: RunDaemonOptions, signal: AbortSignal): Promise<ServiceConfig> {
  const { folder, configFiles, flags, settings = [] } = options
  let isIpfsAddressSet =
    Boolean(process.env.CLUSTER_EMBEDDED_LISTENMULTIADDRESS) ||
    settings.some(({ key }) => key.name === 'ipfs_connector.embedded.listen_multiaddress')
  let consul = readConsulKeys([])
  const config = await loadAndObserve(folder, process.env, {
    signal,
    files: configFiles,
    flags,
    settings,
    inWideArea: options.createFolder,
    onConsulKeys: (found) => {
      consul = found
    },
    onIpfsAddress: () => {
      isIpfsAddressSet = true
    }
  })
  const { tolerated } = await checkConsulKeys(consul, folder)
  if (options.createFolder && config.cluster.secret === undefined) {
    throw new StartError(
      'there is no secret, and any node could connect. Make one for the cluster with `openssl rand -hex 32`, and give it to each agent: ' +
        'with --secret-file, in the variable CLUSTER_SECRET, or as {"cluster": {"secret": "…"}} in a file of --config-dir. ' +
        'A gossip key of Consul works too, as -encrypt or encrypt. To try one node without a secret, use -dev'
    )
  }
  const api = withConsulAddresses(listenForClients(config.api, options.clientAddress), consul.settings)
  return {
    ...chooseAddresses(config, { ...options, isIpfsAddressSet }),
    api: withOwnHostNames(api, config.cluster.datacenter),
    consulKeys: { settings: consul.settings, tolerated }
  }
}
