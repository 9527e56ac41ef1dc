package policy

import (
	"fmt"
	"reflect"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
)

// opaqueValue is the common part of the CEL values for networks, lists and tables, which can only be queried. Types
// that embed it implement ref.Val, and traits.Container for the operator in.
type opaqueValue struct {
	name string
	typ  *cel.Type
}

// ConvertToNative implements ref.Val.
func (o opaqueValue) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("internal error while evaluating an expression: %v %s cannot be converted to Go type %v", o.typ, o.name, t)
}

// ConvertToType implements ref.Val.
func (o opaqueValue) ConvertToType(t ref.Type) ref.Val {
	if t == types.TypeType {
		return o.typ
	}
	return types.NewErr("%v cannot be converted to %v", o.typ, t)
}

// Equal implements ref.Val.
func (o opaqueValue) Equal(other ref.Val) ref.Val {
	return types.Bool(other.Type() == ref.Type(o.typ) && other.Value() == any(o.name))
}

// Type implements ref.Val.
func (o opaqueValue) Type() ref.Type { return o.typ }

// Value implements ref.Val.
func (o opaqueValue) Value() any { return o.name }

// netValue is nets.NAME.
type netValue struct {
	opaqueValue
	set *binding[NetSet]
}

// Contains implements traits.Container.
func (v *netValue) Contains(value ref.Val) ref.Val {
	ip, ok := value.(ext.IP)
	if !ok {
		return types.MaybeNoSuchOverloadErr(value)
	}
	set := v.set.value.Load()
	if set == nil {
		return types.WrapErr(errUnbound("nets." + v.name))
	}
	return types.Bool((*set).Contains(ip.Addr))
}

// listValue is lists.NAME.
type listValue struct {
	opaqueValue
	set *binding[NameSet]
}

// Contains implements traits.Container.
func (v *listValue) Contains(value ref.Val) ref.Val {
	s, ok := value.(types.String)
	if !ok {
		return types.MaybeNoSuchOverloadErr(value)
	}
	set := v.set.value.Load()
	if set == nil {
		return types.WrapErr(errUnbound("lists." + v.name))
	}
	return types.Bool((*set).Contains(string(s)))
}
