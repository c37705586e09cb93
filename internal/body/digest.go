package body

// DigestAnnotation is the footer entry in which a request carries the bytes that are compared in
// place of its body. It has no meaning in a message from a broker.
const DigestAnnotation = "digest"
