package play

// Astray was the caption of a scene that ended early.
//
// Deprecated: Scenes no longer show this text.
const Astray = "This run has gone another way than the scene tells. Go on by yourself."
