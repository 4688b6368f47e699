/** The seeds that `model.e2e.ts` runs, and what they must draw. `draw.test.ts` checks that they still do after a change of the operations. */

/** The seeds of a group have the same setup, and share a cluster. */
export const GROUPS: readonly (readonly number[])[] = [[4963], [9122], [30567], [22741], [27911]]

/** Each must match the script of at least one seed. */
export const COVERED: readonly RegExp[] = [
  /^[^;]* fixed mirror.*; add .*; rebuild/,
  /^[^;]* client.*; add .*; rebuild/,
  /^[^;]* clock=.*; add .*; rm /,
  /^[^;]* mirror.*; add .*; mirror-rule rule=all/,
  /^[^;]* mirror.*; add [^;]* expire=soon[^;]* protect/,
  /; add .*; replace [^;]*item=a[23] [^;]*via=proxy.*; supply/,
  /; add .*; replace [^;]*via=service/,
  /; add .*; pin-update [^;]*via=proxy/,
  /; add .*; pin-update [^;]*via=ctl/,
  /; add .*; pin-update [^;]*via=rest/,
  /; owner-add .*; owner-replace [^;]*via=proxy/,
  /; owner-add .*; owner-replace [^;]*via=service/,
  /; follow .*; follow [^;]*item=a[23] [^;]*late/,
  /; owner-add .*; owner-unpin .*; owner-rm/,
  /; add-slowly [^;]*meanwhile=gc/,
  /; add [^;]*under-gc/,
  /; renew-many/,
  /; publish-both/,
  /; add .*; erase/,
  /; add [^;]* shard/,
  /; backup.*; restore-backup/,
  /; add .*; restart/,
  /; add .*; damage/
]
