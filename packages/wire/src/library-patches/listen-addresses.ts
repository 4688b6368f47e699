/** Makes a libp2p host announce all addresses on which it listens. Used by every host that other machines dial. */

interface AddressManager {
  getAddressesWithMetadata(): { readonly type: string; readonly verified: boolean }[]
}

/**
 * A service of libp2p. Without it, libp2p leaves out the public addresses until other nodes have confirmed them by AutoNAT, which these hosts do not run. A
 * rented server would then announce only 127.0.0.1. Confirming the addresses at the start would miss those that the machine gets later.
 */
export function announceListenAddresses({ addressManager }: { readonly addressManager: AddressManager }): void {
  const known = addressManager.getAddressesWithMetadata.bind(addressManager)
  addressManager.getAddressesWithMetadata = () =>
    known().map((address) => (address.type === 'transport' ? { ...address, verified: true } : address))
}
