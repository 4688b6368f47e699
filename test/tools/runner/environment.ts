/** Keeps the settings of the caller's own cluster away from the tests. Called by `run-tests.ts`. */

import { devNull } from 'node:os'

/** The variables that Quorate, IPFS Cluster, Kubo and Consul read. The variables of the tests, such as `QUORATE_SEED`, are not among them. */
const SETTINGS =
  /^(AWS_|ECS_CONTAINER_|CLUSTER_|IPFS_|CONSUL_|LIBP2P_|GOLOG_|QUORATE_LOG_|QUORATE_(PATH|HOST|STYLE|TOKEN|API_PASSWORD|DEMO_PATH|SERVERS|AGENTS_NETWORK|DATACENTERS_NETWORK)$)/i

/** Keeps a program without S3 keys from using the role or the AWS profiles of this machine. */
export const WITHOUT_AWS = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: devNull,
  AWS_SHARED_CREDENTIALS_FILE: devNull
}

/** Deletes the settings from `env`. */
export function deleteSettings(env: NodeJS.ProcessEnv): void {
  for (const name of Object.keys(env)) if (SETTINGS.test(name)) delete env[name]
}
