/** Warns of APIs through which other machines can write without a password. The cluster works all the same, so `doctor` does not fail. */

import type { AgentInfo } from '@quorate/client'
import type { Finding } from './finding.ts'

export const openApis = ({ name, openApis: found }: AgentInfo): Finding[] =>
  found === undefined
    ? []
    : [{ check: 'access', ok: true, warning: true, message: `${name}: ${found.message}`, advice: found.advice }]
