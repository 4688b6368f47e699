/** With `cluster.keep_removed`, an unpin frees no space. This adds the remedy to each message about a full disk, be it from Kubo, the embedded node or the allocation. */

const FULL = /no free space|no space left|disk is (?:nearly )?full|\(storage_max\)/i
const ADVICE = 'Removed content is kept (cluster.keep_removed): an admin can release it with `quorate-ctl pin purge`'

export const withSpaceAdvice = (message: string): string =>
  FULL.test(message) && !message.includes('pin purge') ? `${message}. ${ADVICE}` : message
