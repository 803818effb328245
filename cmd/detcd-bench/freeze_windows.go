package main

import "errors"

func (c *cluster) freeze(int) (resume func(), err error) {
	return nil, errors.New("a process can't be stopped and resumed on this system")
}
