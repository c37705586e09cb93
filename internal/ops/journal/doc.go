// Package journal records an operator's action before and after it, and archives what it removes.
//
// The intent is stored before the action has any effect, so an interrupted action leaves a trace. A
// dead letter is archived first and removed only once the effect is confirmed, so the action can be
// repeated. Entries are never changed, and every later release must be able to read them.
package journal
