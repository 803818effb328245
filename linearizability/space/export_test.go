package space

// CheckBound lets tests pass a log that no model would make.
var CheckBound = checkBound
