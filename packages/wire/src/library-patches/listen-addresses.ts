/** Makes a libp2p host announce all addresses on which it listens. Used by every host that other machines dial. */

interface AddressManager {
  getAddressesWithMetadata(): { readonly type: string; readonly verified: boolean }[]
}

/**
 * A libp2p service that marks all listen addresses as verified. Without it, libp2p announces a public address only
 * after other nodes have confirmed it through AutoNAT, which these hosts do not run. A server with only a public
 * address would then announce nothing but 127.0.0.1. Confirming the addresses once at startup is not enough, because
 * the machine may get more addresses later.
 */
export function announceListenAddresses({ addressManager }: { readonly addressManager: AddressManager }): void {
  const known = addressManager.getAddressesWithMetadata.bind(addressManager)
  addressManager.getAddressesWithMetadata = () =>
    known().map((address) => (address.type === 'transport' ? { ...address, verified: true } : address))
}
