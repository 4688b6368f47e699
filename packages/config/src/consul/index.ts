/** Reads Consul's configuration files and options. Only a peer that is started with them loads this entry. */

export { withConsulAddresses } from './consul-addresses.ts'
export { type ConsulFiles, type OptionValue, readConsulKeys, type Setting } from './consul-files.ts'
export { addressKeys } from './consul-keys.ts'
