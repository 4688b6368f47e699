/** Recognizes files that usually contain secrets by their names. */

const SECRET =
  /^\.(?:git|ssh|aws|gnupg|netrc|npmrc|pgpass|htpasswd|git-credentials|env\.(?!example$|sample$|template$).+)$|^id_(?:rsa|dsa|ecdsa|ed25519)[^.]*$|\.(?:env|pem|key|p12|pfx|ppk)$/i

export const isSecret = (name: string): boolean => SECRET.test(name)
