/** Lets `node:tls` read and write the socket of a connection of `@libp2p/tcp`, which keeps it in a private field. Used by `tls/tls.ts`. */

import { Socket } from 'node:net'
import type { AbortOptions, MessageStream, StreamMessageEvent } from '@libp2p/interface'

interface TcpConnection {
  readonly socket?: unknown
  sendClose(options?: AbortOptions): Promise<void>
  sendReset(): void
}

/**
 * Returns the paused socket, with all bytes that have not been read from the connection. The connection still reports the end of the socket.
 *
 * @throws if the connection is closed, or is not one of TCP
 */
export async function takeSocket(connection: MessageStream): Promise<Socket> {
  const tcp = connection as unknown as TcpConnection
  const { socket } = tcp
  if (!(socket instanceof Socket)) throw new TypeError('TLS needs a connection of @libp2p/tcp without a protector')
  // The library would reset the socket. That fails while TLS shuts it down, and the socket then stays open.
  tcp.sendReset = () => socket.destroy()
  socket.pause().removeAllListeners('data')
  const giveBack = ({ data }: StreamMessageEvent): void => socket.unshift(data.subarray())
  // A new listener gets the unread bytes in a microtask.
  connection.addEventListener('message', giveBack)
  await Promise.resolve()
  connection.removeEventListener('message', giveBack)
  if (connection.status !== 'open') throw new Error(`Cannot start TLS on a connection that is ${connection.status}`)
  return socket
}

/** libp2p closes the TCP connection and not the encrypted one, which would lose the bytes that wait for encryption. */
export function closeThrough(connection: MessageStream, encrypted: MessageStream): void {
  const tcp = connection as unknown as TcpConnection
  tcp.sendClose = (options) => encrypted.close(options)
}
