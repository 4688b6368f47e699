/** Reads Consul's configuration files and options. Only a peer that is started with them loads this entry. */

export { withConsulAddresses } from './consul-addresses.ts'
export { type ConsulFiles, readConsulKeys } from './consul-files.ts'
export { addressKeys, type OptionValue, type Setting } from './consul-keys.ts'
