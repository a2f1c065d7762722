using System.Text.Json;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>The OpenAPI document, and whether actual responses conform to it.</summary>
[Collection(SharedCluster.Name)]
public sealed class OpenApiTests(TestCluster cluster, OpenApiTests.Fixture fixture)
    : IClassFixture<OpenApiTests.Fixture>
{
    [Theory]
    [InlineData("/", "get")]
    [InlineData("/health", "get")]
    [InlineData("/keys", "get", "post")]
    [InlineData("/keys/{key}", "delete", "get")]
    [InlineData("/state", "get")]
    [InlineData("/watch", "get")]
    [InlineData("/replication", "get")]
    [InlineData("/writes/{version}", "get")]
    [InlineData("/config/quorum", "get", "post")]
    [InlineData("/config/lag", "get", "post")]
    public void The_document_lists_the_operations_of_a_path(string path, params string[] methods) =>
        Assert.Equal(methods, fixture.Document.GetProperty("paths").GetProperty(path).GetPropertyNames().Order());

    [Fact]
    public void The_document_is_OpenAPI_3_1() =>
        Assert.StartsWith("3.1.", fixture.Document.GetString("openapi"), StringComparison.Ordinal);

    [Fact]
    public async Task The_key_in_the_path_is_declared_as_a_required_parameter()
    {
        JsonElement[] documents = [fixture.Document, await GetDocumentAsync(cluster.Followers[0])];
        foreach (var document in documents)
        {
            var operations = document.GetProperty("paths").GetProperty("/keys/{key}");
            foreach (var operation in operations.EnumerateObject())
            {
                var parameters = operation.Value.GetArray("parameters");
                var key = Assert.Single(parameters, parameter => parameter.GetString("in") == "path");
                Assert.Equal("key", key.GetString("name"));
                Assert.True(key.GetProperty("required").GetBoolean());
            }
        }
    }

    [Theory]
    [InlineData("/keys", "if_match", "if_none_match", "key", "ttl_seconds", "value", "value_base64")]
    [InlineData("/batch", "writes")]
    [InlineData("/config/quorum", "quorum")]
    [InlineData("/config/lag", "max_delay_ms", "min_delay_ms")]
    public void A_post_declares_the_fields_of_its_request_body(string path, params string[] fields)
    {
        var document = fixture.Document;

        var schema = GetJsonSchema(document, GetOperation(document, path, "post").GetProperty("requestBody"));

        Assert.Equal(fields, schema.GetProperty("properties").GetPropertyNames().Order());
    }

    [Fact]
    public void The_document_marks_the_operations_that_require_the_cluster_secret()
    {
        var document = fixture.Document;

        Assert.Equal("KvStore", document.GetProperty("info").GetString("title"));
        var scheme = Assert.Single(document.GetProperty("components").GetProperty("securitySchemes").EnumerateObject());
        Assert.Equal("bearer", scheme.Value.GetString("scheme"));
        var securedPaths =
            from path in document.GetProperty("paths").EnumerateObject()
            from operation in path.Value.EnumerateObject()
            where operation.Value.HasProperty("security")
                && operation.Value.GetArray("security")[0].HasProperty(scheme.Name)
            select path.Name;
        Assert.Equal(
            [
                "/admin/backup",
                "/admin/cut/{seconds}",
                "/admin/data",
                "/admin/data/search",
                "/admin/data/sizes",
                "/admin/data/value", // GET
                "/admin/data/value", // POST
                "/admin/handover",
                "/admin/handover/{node}",
                "/admin/members", // GET
                "/admin/members", // POST
                "/admin/members/{id}",
                "/admin/members/{id}/demote",
                "/admin/members/{id}/promote",
                "/admin/read-replicas",
                "/admin/recovery", // GET
                "/admin/recovery", // POST
                "/admin/recovery/archive",
                "/admin/replication/{follower}/pause",
                "/admin/replication/{follower}/resume",
                "/admin/scrub", // GET
                "/admin/scrub", // POST
                "/admin/slowlog",
                "/admin/snapshot",
                "/admin/waiting-to-stop", // DELETE
                "/admin/waiting-to-stop", // POST
                "/config/lag",
            ],
            securedPaths.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Responses_conform_to_their_schemas()
    {
        string[] commonPaths = ["/", "/keys", "/state", "/health", "/replication", "/replication/digest"];
        string[] leaderPaths = [.. commonPaths, "/replication/writes", "/config/quorum"];
        var document = fixture.Document;
        (await cluster.Client.PutKeyAsync("described", "v")).AssertOk();

        foreach (var node in cluster.Nodes)
        {
            foreach (var path in node == cluster.Leader ? leaderPaths : commonPaths)
            {
                var body = await node.Client.GetJsonAsync(path);
                AssertConforms(document, GetResponseSchema(document, path, "get"), body, $"{node.Id} GET {path}");
            }
        }

        var deleted = (await cluster.Client.DeleteKeyAsync("described")).AssertOk();
        AssertConforms(document, GetResponseSchema(document, "/keys/{key}", "delete"), deleted, "DELETE");
    }

    // The first time takes seconds on a busy machine, for which a socket thread would hold up the heartbeats.
    [Fact]
    public async Task The_document_is_generated_on_the_thread_pool()
    {
        var wasOnPool = new List<bool>();
        await using var single = await TestCluster.StartAsync(new TestCluster
        {
            Size = 1,
            ConfigureLeaderServices = services => services.ConfigureAll<OpenApiOptions>(options =>
                options.AddDocumentTransformer((_, _, _) =>
                {
                    wasOnPool.Add(Thread.CurrentThread.IsThreadPoolThread);
                    return Task.CompletedTask;
                })),
        });

        await GetDocumentAsync(single.Leader);
        await GetDocumentAsync(single.Leader);

        Assert.Equal([true, true], wasOnPool);
    }

    private static Task<JsonElement> GetDocumentAsync(TestNode node) => node.Client.GetJsonAsync("/openapi/v1.json");

    private static JsonElement GetOperation(JsonElement document, string path, string method) =>
        document.GetProperty("paths").GetProperty(path).GetProperty(method);

    private static JsonElement GetResponseSchema(JsonElement document, string path, string method) =>
        GetJsonSchema(document, GetOperation(document, path, method).GetProperty("responses").GetProperty("200"));

    private static JsonElement GetJsonSchema(JsonElement document, JsonElement requestOrResponse) => Resolve(
        document, requestOrResponse.GetProperty("content").GetProperty("application/json").GetProperty("schema"));

    // Follows a $ref to the schema in the document's components.
    private static JsonElement Resolve(JsonElement document, JsonElement schema)
    {
        if (!schema.HasProperty("$ref"))
        {
            return schema;
        }

        var name = schema.GetString("$ref").Split('/')[^1];
        return document.GetProperty("components").GetProperty("schemas").GetProperty(name);
    }

    // Checks recursively that required properties are present, no property is undeclared, and numbers are typed as
    // numbers only. The location identifies the value in failure messages.
    private static void AssertConforms(JsonElement document, JsonElement schema, JsonElement value, string location)
    {
        var type = schema.HasProperty("type") ? $"{schema.GetProperty("type")}" : "";
        Assert.False(Allows("string") && Allows("integer"), $"{location} has the ambiguous type {type}.");
        if (value.ValueKind == JsonValueKind.Number)
        {
            Assert.True(Allows("integer") || Allows("number"), $"{location} is a number, but has the type {type}.");
        }
        else if (value.ValueKind == JsonValueKind.Object && schema.HasProperty("properties"))
        {
            foreach (var name in schema.GetStrings("required"))
            {
                Assert.True(value.HasProperty(name), $"{location} lacks the required property {name}.");
            }

            foreach (var property in value.EnumerateObject())
            {
                var propertySchema = Resolve(document, schema.GetProperty("properties").GetProperty(property.Name));
                AssertConforms(document, propertySchema, property.Value, $"{location}.{property.Name}");
            }
        }
        else if (value.ValueKind == JsonValueKind.Array)
        {
            foreach (var item in value.EnumerateArray())
            {
                AssertConforms(document, Resolve(document, schema.GetProperty("items")), item, $"{location}[]");
            }
        }

        bool Allows(string typeName) => type.Contains(typeName, StringComparison.Ordinal);
    }

    /// <summary>The leader's document, which a node generates again for each request.</summary>
    public sealed class Fixture(TestCluster cluster) : IAsyncLifetime
    {
        public JsonElement Document { get; private set; }

        public async ValueTask InitializeAsync() => Document = await GetDocumentAsync(cluster.Leader);

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
