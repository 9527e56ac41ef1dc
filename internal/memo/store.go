package memo

import "sync"

// Store owns the caches of one node or command. The zero value is ready to use, and is safe for concurrent use. A nil Store
// caches nothing.
type Store struct {
	// caches maps the nil pointer of each Cache type to the cache of that type.
	caches sync.Map
}

// CacheOf returns the cache that s has for these types, or nil if s is nil. Each use needs a key or value type of its own.
func CacheOf[K comparable, V any](s *Store) *Cache[K, V] {
	if s == nil {
		return nil
	}
	var key *Cache[K, V]
	c, ok := s.caches.Load(key)
	if !ok {
		c, _ = s.caches.LoadOrStore(key, &Cache[K, V]{})
	}
	return c.(*Cache[K, V])
}
