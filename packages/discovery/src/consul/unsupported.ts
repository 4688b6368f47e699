/**
 * Lists the parts of Consul's HTTP API that Quorate lacks. Requests for them get status 501 instead of 404, because
 * callers would interpret a 404 as an empty store or a missing entry. A table in `docs/move-in/consul.md` is generated
 * from this list.
 */

import { ApiError } from '@quorate/client/api'

/**
 * Maps each error message to the paths below `/v1` that are answered with it. A path also covers all paths below it.
 */
export const UNSUPPORTED: Readonly<Record<string, readonly string[]>> = {
  'Quorate has no key-value store.': ['kv'],
  'Quorate has no transactions.': ['txn'],
  'Quorate has no sessions or locks.': ['session'],
  'Quorate has no ACLs: use the access tokens of `quorate-ctl token`.': ['acl', 'agent/token'],
  'Quorate has no service mesh.': [
    'connect',
    'config',
    'discovery-chain',
    'agent/connect',
    'catalog/connect',
    'catalog/gateway-services',
    'health/connect',
    'health/ingress'
  ],
  'Quorate has no user events.': ['event'],
  'Quorate has no prepared queries.': ['query'],
  'Quorate has no network coordinates.': ['coordinate'],
  'Quorate has no snapshots of Consul: use `quorate-service state export`.': ['snapshot'],
  'Quorate has no keyring, because `cluster.secret` protects its network.': ['operator/keyring'],
  'Quorate has no autopilot: use `quorate-ctl doctor` to check the servers.': ['operator/autopilot'],
  'Quorate transfers leadership with `quorate-ctl peers transfer`.': ['operator/raft/transfer-leader'],
  'Quorate registers a service only at the agent of its node: use /v1/agent/service.': [
    'catalog/register',
    'catalog/deregister'
  ],
  'Quorate lists the services of a node at /v1/catalog/node.': ['catalog/node-services'],
  'Quorate reports its measurements only as metrics for Prometheus, on a port of their own.': [
    'agent/metrics',
    'agent/host',
    'operator/usage'
  ],
  'Quorate has no cluster peering: join datacenters with `quorate-ctl join -wan`.': [
    'peering',
    'peerings',
    'exported-services'
  ],
  'Quorate has no features of Consul Enterprise.': [
    'namespace',
    'namespaces',
    'partition',
    'partitions',
    'operator/area',
    'operator/license',
    'operator/segment'
  ],
  "Quorate lacks the internal routes of Consul's web interface.": ['internal']
}

/**
 * Returns the error for a request that matches no route, or undefined if the path is not in the list of unsupported
 * paths.
 */
export function unsupported(path: string): ApiError | undefined {
  const isBelow = (part: string): boolean => `${path}/`.startsWith(`/v1/${part}/`)
  const [message] = Object.entries(UNSUPPORTED).find(([, parts]) => parts.some(isBelow)) ?? []
  return message === undefined ? undefined : new ApiError('route-not-found', message, { status: 501 })
}
