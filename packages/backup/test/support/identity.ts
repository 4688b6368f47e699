/** For tests outside this package, which do not depend on age. A password would cost each command a second. */

export { generateX25519Identity as generateIdentity } from 'age-encryption'
