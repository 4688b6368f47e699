/**
 * Formats the graph of connections in the DOT language of Graphviz, with the queried peer first. Scripts rely on the
 * node names that IPFS Cluster uses: `C0` for the queried peer, `T1` and so on for the other peers, and `I0` and so on
 * for IPFS nodes.
 *
 * @see https://graphviz.org/doc/info/lang.html
 */

import type { ConnectGraph } from '@quorate/client'

const escaped = (text: string): string =>
  text.replace(/[&<>"\p{Cc}]/gu, (character) => `&#${character.codePointAt(0)};`)

/** Shortens an ID to its first and last characters. */
const shortId = (id: string): string => `${id.slice(0, 2)}*${id.slice(-6)}`

function node(name: string, label: string, id: string, look: string): string {
  return (
    `${name} [label=< <B> ${escaped(label)} </B> <BR/> <B> ${escaped(shortId(id))} </B> > group="${escaped(id)}" ` +
    `${look} style="filled" colorscheme="x11" fontcolor="black" fontname="Arial" ]`
  )
}

/**
 * Returns the graph as DOT text.
 *
 * @param allIpfsPeers - whether to also show IPFS nodes that belong to no peer of the cluster
 */
export function drawGraph(graph: ConnectGraph, allIpfsPeers: boolean): string {
  const peers = Object.keys(graph.clusterLinks).sort((a, b) =>
    a === graph.clusterId ? -1 : b === graph.clusterId ? 1 : a < b ? -1 : 1
  )
  const peerNames = new Map(peers.map((peer, at) => [peer, `${peer === graph.clusterId ? 'C' : 'T'}${at}`]))
  const own = new Set(Object.values(graph.clusterToIpfs))
  const linked = Object.values(graph.ipfsLinks).flat()
  const ipfs = [...new Set([...own, ...(allIpfsPeers ? linked : [])])]
  const ipfsNames = new Map(ipfs.map((id, at) => [id, `I${at}`]))
  const edges = (links: ConnectGraph['clusterLinks'], names: ReadonlyMap<string, string>): string[] =>
    Object.entries(links).flatMap(([from, to]) =>
      to.flatMap((id) => (names.has(from) && names.has(id) ? [`${names.get(from)} -> ${names.get(id)}`] : []))
    )
  return [
    'digraph cluster {',
    'subgraph  {',
    'rank="min"',
    ...peers.map((peer) =>
      node(
        peerNames.get(peer) ?? '',
        graph.peernames[peer] || 'unnamed',
        peer,
        peer === graph.clusterId ? 'color="orange" shape="box3d" peripheries="2"' : 'color="orange" shape="box3d"'
      )
    ),
    '}',
    'subgraph  {',
    'rank="max"',
    ...ipfs.map((id) => node(ipfsNames.get(id) ?? '', 'IPFS', id, 'color="turquoise3" shape="cylinder"')),
    '}',
    ...edges(graph.clusterLinks, peerNames),
    ...Object.entries(graph.clusterToIpfs).map(([peer, id]) => `${peerNames.get(peer)} -> ${ipfsNames.get(id)}`),
    ...edges(graph.ipfsLinks, ipfsNames),
    '}'
  ].join('\n')
}
