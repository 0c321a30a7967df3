// Package locking tests acquiring, renewing, waiting and releasing on real servers, while nodes are
// slow, hang or die, replies are lost, and holders are frozen.
package locking
