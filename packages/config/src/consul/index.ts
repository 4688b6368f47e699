/** The entry point `@quorate/config/consul`, which interprets the keys of Consul's configuration files. */

export { withConsulAddresses } from './consul-addresses.ts'
export { type ConsulFiles, readConsulKeys } from './consul-files.ts'
export { addressKeys, type OptionValue, type Setting } from './consul-keys.ts'
