/**
 * Notifies the access log and the audit log when a request has ended. They cannot use Fastify's `onResponse` hook,
 * because that hook does not run if the caller closes the connection first.
 */

import type { FastifyReply } from 'fastify'

/** The status to log if the caller disconnected before the response began. nginx uses the same number. */
const CALLER_LEFT = 499

/**
 * Calls `onEnd` once, when the response has been sent or the connection has closed. `isComplete` is false if the
 * connection closed first.
 */
export function onAnswerEnd(reply: FastifyReply, onEnd: (status: number, isComplete: boolean) => void): void {
  const { raw: response } = reply
  const onFinish = (): void => {
    response.off('close', onClose)
    onEnd(response.statusCode, true)
  }
  const onClose = (): void => {
    response.off('finish', onFinish)
    onEnd(response.headersSent ? response.statusCode : CALLER_LEFT, false)
  }
  if (reply.request.raw.socket.destroyed) onClose()
  else response.once('finish', onFinish).once('close', onClose)
}
