/**
 * The configuration of a peer: its schema, and how it is read from `service.json`, from Consul's files, from the
 * environment and from the command line. Nothing here writes a file.
 *
 * @packageDocumentation
 */

export { parseRange } from './addresses/address-range.ts'
export { fillTemplate } from './addresses/address-template.ts'
export { chooseAddresses, clientHosts, listenForClients, tcpAddress, toAdvertise } from './addresses/bind-address.ts'
export { joinAddressFault, parseHostAndPort, resolveJoinAddress } from './addresses/join-address.ts'
export {
  type AwsLookup,
  type CommandLookup,
  isLookup,
  isRegion,
  joinListText,
  lookupLabel,
  ONLY_LOCAL,
  parseLookup
} from './addresses/join-lookup.ts'
export { listenOptions } from './addresses/listen-options.ts'
export { peerAddressFault, peerIdOf } from './addresses/peer-address.ts'
export { changedKeys, isReloaded } from './compare.ts'
export type { RunDaemonOptions } from './daemon-options.ts'
export { defaultDocument, type IpfsChoice } from './document.ts'
export { applyEnvironment, type Environment } from './environment.ts'
export { isObject, type JsonObject, type JsonValue } from './field.ts'
export { multiaddrFault } from './field-types.ts'
export { parseJsonFile, placeOf, readConfigFiles } from './files/config-files.ts'
export { editJson } from './files/edit-json.ts'
export { fetchSource, refuseFetchedLookups } from './files/remote-source.ts'
export { jsonFault, lineEndOf, plainJson, readTextFile, withLineFeeds } from './files/text-file.ts'
export { decodeIdentity, type Identity } from './identity-key.ts'
export {
  type ConfigKey,
  findKey,
  isTurnedOff,
  keysBelow,
  noSuchKey,
  valueIn,
  withoutSecrets,
  writtenAt
} from './keys.ts'
export {
  chooseKubo,
  KUBO_VARIABLE,
  kuboAddressFile,
  kuboOf,
  LEFT_KUBO,
  leavingKuboFile,
  readUsedNode
} from './kubo-variable.ts'
export { type ConfigFlag, loadAndObserve, loadConfig, readDocument, requireConfig } from './load.ts'
export { ownHostNames, withOwnHostNames } from './own-host-names.ts'
export { parseSection } from './parse.ts'
export { baseOf, browserHosts, type PublicGateway, publicGateway } from './public-urls.ts'
export { type Advertised, objectAt, type Section, type ServiceConfig, sections, warningsOf } from './schema.ts'
export {
  type DnsSection,
  defaultDomains,
  type GatewaySection,
  type HttpApiSection,
  type IpfsProxySection,
  type RestApiSection
} from './sections/api.ts'
export { type BackupSection, contentsOf } from './sections/backup.ts'
export { type ClusterSection, DEFAULT_DATACENTER, MAX_PEERNAME_BYTES } from './sections/cluster.ts'
export type { MetricsSection } from './sections/components.ts'
export { raftTiming } from './sections/consensus.ts'
export type { EmbeddedSection } from './sections/ipfs-connector.ts'
export type { MirrorRule } from './sections/mirror-rules.ts'
export { DefinitionError, isStatus, readCheck, readService } from './services/read-definition.ts'
export {
  type Check,
  type CheckDefinition,
  type CheckStatus,
  checkSchema,
  checkStatuses,
  DEFAULT_WEIGHTS,
  type Definitions,
  MAX_PUBLISHED_TEXT,
  metaSchema,
  type NodeServices,
  type Probe,
  type Service,
  type ServiceDefinition,
  serviceSchema
} from './services/types.ts'
export { applySettings, type ConfigSetting, mapIn, readSettings, writeAt } from './settings.ts'
