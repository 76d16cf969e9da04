"""PynamoDB: optimistic locking, a transaction and a global index, through the kill."""

from pynamodb.attributes import NumberAttribute, TTLAttribute, UnicodeAttribute, VersionAttribute
from pynamodb.connection import Connection
from pynamodb.exceptions import PutError
from pynamodb.indexes import AllProjection, GlobalSecondaryIndex
from pynamodb.models import Model
from pynamodb.transactions import TransactWrite

from cluster import same, together, until

COUNT = 120


class ByAuthor(GlobalSecondaryIndex):
    class Meta:
        projection = AllProjection()

    author = UnicodeAttribute(hash_key=True)
    number = NumberAttribute(range_key=True)


class Post(Model):
    class Meta:
        table_name = "pynamodb-posts"
        billing_mode = "PAY_PER_REQUEST"

    number = NumberAttribute(hash_key=True)
    author = UnicodeAttribute()
    expires = TTLAttribute(null=True)
    by_author = ByAuthor()


class Total(Model):
    class Meta:
        table_name = "pynamodb-totals"
        billing_mode = "PAY_PER_REQUEST"

    name = UnicodeAttribute(hash_key=True)
    value = NumberAttribute(default=0)
    version = VersionAttribute()


def add_optimistically(name: str) -> None:
    """A save that was applied, but answered as a conflict, would be counted twice here."""
    while True:
        total = Total.get(name, consistent_read=True)
        total.value += 1
        try:
            total.save()
            return
        except PutError as error:
            same(error.cause_response_code, "ConditionalCheckFailedException")


def work(number: int) -> None:
    add_optimistically(f"saves-{number % 4}")
    with TransactWrite(connection=connection) as transaction:
        transaction.save(Post(number, author=f"author-{number % 2}"), condition=Post.number.does_not_exist())
        transaction.update(Total("posts"), actions=[Total.value.add(1)], add_version_condition=False)


connection = Connection()
for model in (Post, Total):
    model.create_table(wait=True)
names = [f"saves-{number}" for number in range(4)]
for name in names:
    Total(name).save()

together(COUNT, work)

same([(total.value, total.version) for total in Total.batch_get(names)], [(COUNT // 4, COUNT // 4 + 1)] * 4)
same(Total.get("posts", consistent_read=True).value, COUNT)
until(lambda: Post.by_author.count("author-1") == COUNT // 2)
same([post.number for post in Post.by_author.query("author-1", page_size=7)], list(range(1, COUNT, 2)))
with Post.batch_write() as batch:
    for post in Post.scan(Post.author == "author-0"):
        batch.delete(post)
same(sorted(post.number for post in Post.scan(consistent_read=True)), list(range(1, COUNT, 2)))
for model in (Post, Total):
    model.delete_table()
