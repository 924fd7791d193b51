// With role=registry, the program uses franz-go's package sr against the schema registry at url,
// which must be empty. It panics at the first unexpected answer.
package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/sr"
)

func expect(what string, found, wanted any) {
	if !reflect.DeepEqual(found, wanted) {
		panic(fmt.Sprintf("%s: found %+v, but wanted %+v", what, found, wanted))
	}
}

func checked[T any](value T, err error) T {
	must(err)
	return value
}

func errorCode(err error) int {
	var response *sr.ResponseError
	if !errors.As(err, &response) {
		return 0
	}
	return response.ErrorCode
}

func runRegistryClient(given settings) {
	ctx, client := context.Background(), checked(sr.NewClient(sr.URLs(given["url"])))
	expect("types", len(checked(client.SupportedTypes(ctx))), 3)

	money := sr.Schema{Schema: `{"type":"record","name":"Money","fields":[]}`}
	created := checked(client.CreateSchema(ctx, "types/money", money))
	expect("created", created, sr.SubjectSchema{Subject: "types/money", Version: 1, ID: 1, Schema: money})
	expect("lookup", checked(client.LookupSchema(ctx, "types/money", money)), created)
	expect("text", checked(client.SchemaTextByID(ctx, 1)), money.Schema)

	order := sr.Schema{
		Schema:         `{"type":"record","name":"Order","fields":[{"name":"price","type":"Money"}]}`,
		References:     []sr.SchemaReference{{Name: "Money", Subject: "types/money", Version: 1}},
		SchemaMetadata: &sr.SchemaMetadata{Properties: map[string]string{"owner": "shop"}},
		SchemaRuleSet: &sr.SchemaRuleSet{DomainRules: []sr.SchemaRule{
			{Name: "positive", Kind: sr.SchemaRuleKindCondition, Mode: sr.SchemaRuleModeWrite, Type: "CEL", Expr: "true"},
		}},
	}
	orders := checked(client.CreateSchema(ctx, "orders", order))
	expect("by id", checked(client.SchemaByID(ctx, orders.ID)), order)
	expect("referrers", checked(client.SchemaReferences(ctx, "types/money", 1)), []sr.SubjectSchema{orders})

	for name, schema := range map[string]sr.Schema{
		"json":  {Schema: `{"type":"object"}`, Type: sr.TypeJSON},
		"proto": {Schema: "syntax = \"proto3\";\n\nmessage M {\n  int32 a = 1;\n}\n", Type: sr.TypeProtobuf},
	} {
		expect(name, checked(client.CreateSchema(ctx, name, schema)).Schema, schema)
	}
	expect("all", len(checked(client.AllSchemas(ctx))), 4)

	text := sr.Schema{Schema: `"string"`}
	verdict := checked(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), "orders", -2, text))
	expect("verdict", []bool{verdict.Is, len(verdict.Messages) > 0}, []bool{false, true})
	_, err := client.CreateSchema(ctx, "orders", text)
	expect("incompatible", errorCode(err), 409)
	must(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, "orders")[0].Err)
	expect("level", client.Compatibility(ctx, "orders")[0].Level, sr.CompatNone)
	expect("second version", checked(client.CreateSchema(ctx, "orders", text)).Version, 2)
	must(client.ResetCompatibility(ctx, "orders")[0].Err)

	must(client.SetMode(ctx, sr.ModeImport, "imported")[0].Err)
	imported := checked(client.CreateSchemaWithIDAndVersion(ctx, "imported", sr.Schema{Schema: `"int"`}, 50, 7))
	expect("imported", []int{imported.ID, imported.Version}, []int{50, 7})
	must(client.ResetMode(ctx, "imported")[0].Err)

	inEurope := sr.InContext(ctx, ".eu")
	expect("id in a context", checked(client.CreateSchema(inEurope, "orders", text)).ID, 1)
	expect("contexts", checked(client.Contexts(ctx)), []string{".", ".eu"})
	for _, scope := range []context.Context{inEurope, ctx} {
		for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
			checked(client.DeleteSubject(scope, "orders", how))
		}
	}
	must(client.DeleteContext(ctx, ".eu"))
	_, err = client.SchemaByID(ctx, orders.ID)
	expect("deleted", errorCode(err), 40403)
	say(map[string]any{"event": "done"})
}
