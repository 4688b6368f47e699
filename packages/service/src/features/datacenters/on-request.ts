/**
 * Implements `HttpDatacenters` for a server whose configuration mentions no other datacenter. Such a server keeps its
 * wide-area port closed, and opens it when the operator first tells it to join another datacenter. Created by
 * `wide-area-link.ts`.
 */

import { forwardTo } from '@quorate/base'
import type { AnswerRequest, DatacenterApi, HttpDatacenters } from '@quorate/ports'

export function openOnRequest(closed: HttpDatacenters, open: () => Promise<HttpDatacenters>): HttpDatacenters {
  let current = closed
  let opening: Promise<void> | undefined
  const answers = new Map<DatacenterApi, AnswerRequest>()
  const switchOver = async (): Promise<void> => {
    current = await open()
    for (const [api, answer] of answers) current.answerWith(api, answer)
  }
  return forwardTo<HttpDatacenters>(() => current, {
    async join(addresses, options) {
      opening ??= switchOver().catch((error: unknown) => {
        opening = undefined
        throw error
      })
      await opening
      return current.join(addresses, options)
    },
    answerWith(api, answer) {
      answers.set(api, answer)
      current.answerWith(api, answer)
    }
  })
}
