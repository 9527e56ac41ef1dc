package transfer

// ManifestMost is the former name of MaxManifestBytes.
//
// Deprecated: Use [MaxManifestBytes].
const ManifestMost = MaxManifestBytes

// Idle is the former name of PinIdleTimeout.
//
// Deprecated: Use [PinIdleTimeout].
const Idle = PinIdleTimeout

// Life is the former name of MaxPinAge.
//
// Deprecated: Use [MaxPinAge].
const Life = MaxPinAge
