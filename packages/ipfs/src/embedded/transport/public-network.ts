/**
 * The default addresses through which a node joins the public IPFS network. They are copied from
 * `autoconf/fallbacks.go` in boxo 0.42.0, except for the QUIC address.
 */

/** The TCP addresses of the public network's bootstrap nodes. Their DNS names are resolved at each dial. */
export const BOOTSTRAP_MULTIADDRS: readonly string[] = [
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmQCU2EcMqAqQPR2i9bChDtGNJchTbq5TbXJJ16u19uLTa',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmbLHAnMoJPWSCR5Zhtx6BHJX9KiKNN6tpvbUcqanj75Nb',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmcZf59bWwK5XFi76CZX8cbJ4BhTzzA3gU1ZjYZcYW3dwt',
  '/dnsaddr/va1.bootstrap.libp2p.io/p2p/12D3KooWKnDdG3iXw9eTFijk3EWSunZcFi54Zka4wmtqtt6rPxc8',
  '/ip4/104.131.131.82/tcp/4001/p2p/QmaCpDMGvV2BGHeYERUEnRQAwe3N8SzbUtfsmvsqQLuvuJ'
]

/**
 * The default delegated router: an HTTP service that looks up providers and IPNS records.
 *
 * @see https://specs.ipfs.tech/routing/http-routing-v1/
 */
export const DELEGATED_ROUTING_URL = 'https://delegated-ipfs.dev'

/** A delegated router that looks up only providers, and no IPNS records. */
export const INDEXER_URL = 'https://cid.contact'

export const ROUTER_URLS: readonly string[] = [DELEGATED_ROUTING_URL, INDEXER_URL]

/** The DHT protocol of the public IPFS network: https://github.com/libp2p/specs/blob/master/kad-dht/README.md */
export const AMINO_DHT_PROTOCOL = '/ipfs/kad/1.0.0'
