// The SDK for Go: a counter, conditional puts and transfers go on through the kill, and each counts once.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

const count = 240

type item = map[string]types.AttributeValue

var (
	ctx    = context.Background()
	client = dynamodb.NewFromConfig(must(config.LoadDefaultConfig(ctx)))
	table  = aws.String("golang")
)

func main() {
	must(client.CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName:   table,
		BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{
			{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS},
			{AttributeName: aws.String("sk"), AttributeType: types.ScalarAttributeTypeN},
		},
		KeySchema: []types.KeySchemaElement{
			{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash},
			{AttributeName: aws.String("sk"), KeyType: types.KeyTypeRange},
		},
	}))
	waiter := dynamodb.NewTableExistsWaiter(client)
	must(waiter.WaitForOutput(ctx, &dynamodb.DescribeTableInput{TableName: table}, time.Minute))

	var started atomic.Int64
	var workers sync.WaitGroup
	for range 8 {
		workers.Go(func() {
			for turn := started.Add(1); turn <= count; turn = started.Add(1) {
				if turn == count/3 {
					same(must(os.FindProcess(must(strconv.Atoi(os.Getenv("LEADER_PID"))))).Kill(), nil)
				}
				work()
			}
		})
	}
	workers.Wait()

	same([3]int{total("counter"), total("from"), total("to")}, [3]int{count, -2 * count, 2 * count})
	tickets := 0
	pages := dynamodb.NewQueryPaginator(client, &dynamodb.QueryInput{
		TableName:                 table,
		KeyConditionExpression:    aws.String("pk = :pk"),
		ExpressionAttributeValues: item{":pk": &types.AttributeValueMemberS{Value: "orders"}},
		Limit:                     aws.Int32(50),
	})
	for pages.HasMorePages() {
		for _, order := range must(pages.NextPage(ctx)).Items {
			tickets++
			same(integer(order["sk"]), tickets)
		}
	}
	same(tickets, count)
	var refused *types.ConditionalCheckFailedException
	same(errors.As(putOrder(1), &refused), true)
	same(integer(refused.Item["sk"]), 1)
	must(client.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: table}))
}

func work() {
	one := add("counter", 1)
	counted := must(client.UpdateItem(ctx, &dynamodb.UpdateItemInput{
		TableName:                 table,
		Key:                       one.Key,
		UpdateExpression:          one.UpdateExpression,
		ExpressionAttributeValues: one.ExpressionAttributeValues,
		ReturnValues:              types.ReturnValueAllNew,
	}))
	same(putOrder(integer(counted.Attributes["n"])), nil)
	moves := []types.TransactWriteItem{{Update: add("from", -2)}, {Update: add("to", 2)}}
	must(client.TransactWriteItems(ctx, &dynamodb.TransactWriteItemsInput{TransactItems: moves}))
}

func add(pk string, amount int) *types.Update {
	return &types.Update{
		TableName:                 table,
		Key:                       key(pk, 0),
		UpdateExpression:          aws.String("ADD n :amount"),
		ExpressionAttributeValues: item{":amount": number(amount)},
	}
}

func putOrder(ticket int) error {
	_, err := client.PutItem(ctx, &dynamodb.PutItemInput{
		TableName:                           table,
		Item:                                key("orders", ticket),
		ConditionExpression:                 aws.String("attribute_not_exists(pk)"),
		ReturnValuesOnConditionCheckFailure: types.ReturnValuesOnConditionCheckFailureAllOld,
	})
	return err
}

func total(pk string) int {
	get := &dynamodb.GetItemInput{TableName: table, Key: key(pk, 0), ConsistentRead: aws.Bool(true)}
	return integer(must(client.GetItem(ctx, get)).Item["n"])
}

func key(pk string, sk int) item {
	return item{"pk": &types.AttributeValueMemberS{Value: pk}, "sk": number(sk)}
}

func number(value int) types.AttributeValue {
	return &types.AttributeValueMemberN{Value: strconv.Itoa(value)}
}

func integer(value types.AttributeValue) int {
	return must(strconv.Atoi(value.(*types.AttributeValueMemberN).Value))
}

func must[T any](value T, err error) T {
	same(err, nil)
	return value
}

func same[T comparable](found, expected T) {
	if found != expected {
		log.Panicf("found %v, expected %v", found, expected)
	}
}
