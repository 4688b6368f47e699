/** Asks the peer to confirm the reads of one command, and notes whether it could. */

import { confirmHeader, staleHeader, type Transport } from '@quorate/client'

export class ReadConfirmation {
  isWanted = false
  hasFailed = false

  wrap(send: Transport): Transport {
    return async (request) => {
      // After one failure, further requests need not wait for a majority.
      if (!this.isWanted || this.hasFailed) return await send(request)
      const response = await send({ ...request, headers: { ...request.headers, [confirmHeader]: 'true' } })
      this.hasFailed ||= response.header(staleHeader) === 'true'
      return response
    }
  }
}
