// Package sqlrule parses and evaluates the SQL filters and actions of Service Bus subscription
// rules.
//
// The grammar is the one that Microsoft documents as "Subscription Rule SQL Filter Syntax" and "SQL
// Action Syntax":
//
//	filter:   NOT, AND, OR, ( ), = <> != > >= < <=, IS [NOT] NULL, [NOT] IN (...),
//	          [NOT] LIKE ... [ESCAPE ...], EXISTS (...)
//	values:   'text', 12, 1.5, 1e3, TRUE, FALSE, NULL, @parameter, properties,
//	          + - * / %, newid(), property(name), p(name)
//	names:    name, user.name, sys.Name, [delimited name], "quoted name"
//	actions:  SET name = value, REMOVE name; semicolons are optional
//
// Names are case-insensitive, and strings are compared exactly. A missing property is unknown, as
// is any value computed from it, and a filter matches only if it is true. Comparing incompatible
// types also yields unknown, whereas Azure fails the entire filter.
//
// Anything else is a parse error that names the construct: unbound parameters, system properties
// not listed in property.go, and other functions.
package sqlrule
