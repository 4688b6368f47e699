/** Tells the access log and the audit log when a request is over. Fastify's hook `onResponse` does not run if the caller closes the connection first. */

import type { FastifyReply } from 'fastify'

/** The status that nginx logs if the caller has left before the answer began. */
const CALLER_LEFT = 499

/** @param onEnd - called once, when the answer is sent or the connection has closed */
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
