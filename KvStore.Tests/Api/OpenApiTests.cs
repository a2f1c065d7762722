using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>What a node says of itself, and its description of the contract.</summary>
[Collection(SharedCluster.Name)]
public sealed class OpenApiTests(TestCluster cluster)
{
    [Fact]
    public async Task All_nodes_are_in_one_cluster_and_each_has_a_store_of_its_own()
    {
        var infos = await Task.WhenAll(cluster.Nodes.Select(async node => (await node.Client.FetchAsync("/")).Json));

        Assert.Single(infos.Select(info => info.GetString("cluster_id")).Distinct());
        Assert.Equal(infos.Length, infos.Select(info => info.GetString("store_id")).Distinct().Count());
    }

    [Fact]
    public async Task Every_node_is_alive()
    {
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(HttpStatusCode.OK, (await node.Client.FetchAsync("/alive")).Status);
        }
    }

    [Fact]
    public async Task Every_node_can_be_scraped_by_Prometheus()
    {
        foreach (var node in cluster.Nodes)
        {
            var metrics = await node.Client.FetchAsync("/metrics");

            Assert.Equal(HttpStatusCode.OK, metrics.Status);
            Assert.Equal("text/plain", metrics.MediaType);
            Assert.Contains("kvstore_term", metrics.Text, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task The_OpenAPI_document_has_every_call_of_the_contract()
    {
        var paths =
            (await cluster.Client.FetchAsync("/openapi/v1.json")).AssertJson(HttpStatusCode.OK).GetProperty("paths");

        Assert.True(paths.GetProperty("/keys").HasProperty("get") && paths.GetProperty("/keys").HasProperty("post"));
        Assert.True(
            paths.GetProperty("/keys/{key}").HasProperty("get")
                && paths.GetProperty("/keys/{key}").HasProperty("delete"));
        Assert.True(
            paths.GetProperty("/config/quorum").HasProperty("get")
                && paths.GetProperty("/config/quorum").HasProperty("post"));
        Assert.True(
            paths.GetProperty("/config/lag").HasProperty("get")
                && paths.GetProperty("/config/lag").HasProperty("post"));
        Assert.All(["/", "/health", "/state", "/watch", "/replication", "/writes/{version}"], path =>
            Assert.True(paths.GetProperty(path).HasProperty("get")));
    }

    [Fact]
    public async Task An_OpenAPI_path_with_a_parameter_declares_it()
    {
        foreach (var node in cluster.Nodes)
        {
            var paths =
                (await node.Client.FetchAsync("/openapi/v1.json")).AssertJson(HttpStatusCode.OK).GetProperty("paths");
            foreach (var operation in paths.GetProperty("/keys/{key}").EnumerateObject())
            {
                Assert.True(
                    operation.Value.HasProperty("parameters"),
                    $"{operation.Name} of /keys/{{key}} on {node.Id} declares no parameter.");
                var parameter = Assert.Single(
                    operation.Value.GetProperty("parameters").EnumerateArray(), item => item.GetString("in") == "path");
                Assert.Equal("key", parameter.GetString("name"));
                Assert.True(parameter.GetProperty("required").GetBoolean());
            }
        }
    }

    [Theory]
    [InlineData("/keys", "key", "ttl_seconds", "value", "value_base64")]
    [InlineData("/batch", "writes")]
    [InlineData("/config/quorum", "quorum")]
    [InlineData("/config/lag", "max_delay_ms", "min_delay_ms")]
    public async Task An_OpenAPI_post_declares_the_fields_of_its_body(string path, params string[] fields)
    {
        var document = (await cluster.Client.FetchAsync("/openapi/v1.json")).AssertJson(HttpStatusCode.OK);

        var schema = document.GetProperty("paths").GetProperty(path).GetProperty("post").GetProperty("requestBody")
            .GetProperty("content").GetProperty("application/json").GetProperty("schema");
        if (schema.HasProperty("$ref"))
        {
            schema = document
                .GetProperty("components")
                .GetProperty("schemas")
                .GetProperty(schema.GetString("$ref").Split('/')[^1]);
        }

        Assert.Equal(fields, schema.GetProperty("properties").EnumerateObject().Select(member => member.Name).Order());
    }

    [Fact]
    public async Task The_OpenAPI_document_says_which_calls_need_the_secret()
    {
        var document = (await cluster.Client.FetchAsync("/openapi/v1.json")).AssertJson(HttpStatusCode.OK);

        Assert.Equal("KvStore", document.GetProperty("info").GetString("title"));
        var scheme = Assert.Single(document.GetProperty("components").GetProperty("securitySchemes").EnumerateObject());
        Assert.Equal("bearer", scheme.Value.GetString("scheme"));
        var guarded =
            from path in document.GetProperty("paths").EnumerateObject()
            from operation in path.Value.EnumerateObject()
            where operation.Value.HasProperty("security")
                && operation.Value.GetProperty("security")[0].HasProperty(scheme.Name)
            select path.Name;
        Assert.Equal(
            [
                "/admin/cut/{seconds}", "/admin/handover/{node}", "/admin/replication/{follower}/pause",
                "/admin/replication/{follower}/resume", "/admin/snapshot", "/config/lag",
            ],
            guarded.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Answers_have_every_field_that_their_OpenAPI_schema_requires()
    {
        (await cluster.Client.PutKeyAsync("described", "v")).AssertJson(HttpStatusCode.OK);
        foreach (var node in cluster.Nodes)
        {
            var document = (await node.Client.FetchAsync("/openapi/v1.json")).AssertJson(HttpStatusCode.OK);
            string[] paths =
                [
                    "/", "/keys", "/state", "/health", "/replication", "/replication/writes", "/replication/digest",
                    "/config/quorum"
                ];
            foreach (var path in paths)
            {
                if (node == cluster.Leader || path is not ("/config/quorum" or "/replication/writes"))
                {
                    var schema =
                        SchemaOf(document, document.GetProperty("paths").GetProperty(path).GetProperty("get"), "200");
                    Fits(
                        document,
                        schema,
                        (await node.Client.FetchAsync(path)).AssertJson(HttpStatusCode.OK),
                        $"{path} of {node.Id}");
                }
            }
        }

        var leader = (await cluster.Client.FetchAsync("/openapi/v1.json")).Json;
        var delete = leader.GetProperty("paths").GetProperty("/keys/{key}").GetProperty("delete");
        Fits(
            leader,
            SchemaOf(leader, delete, "200"),
            (await cluster.Client.DeleteKeyAsync("described")).AssertJson(HttpStatusCode.OK),
            "a delete");
    }

    private static JsonElement SchemaOf(JsonElement document, JsonElement operation, string status) => Follow(
        document,
        operation.GetProperty("responses").GetProperty(status)
            .GetProperty("content").GetProperty("application/json").GetProperty("schema"));

    private static JsonElement Follow(JsonElement document, JsonElement schema) => schema.HasProperty("$ref")
        ? document.GetProperty("components").GetProperty("schemas").GetProperty(schema.GetString("$ref").Split('/')[^1])
        : schema;

    private static void Fits(JsonElement document, JsonElement schema, JsonElement value, string place)
    {
        var type = schema.HasProperty("type") ? $"{schema.GetProperty("type")}" : "";
        Assert.False(
            type.Contains("string", StringComparison.Ordinal) && type.Contains("integer", StringComparison.Ordinal),
            $"{place} is {type}.");
        Assert.True(
            value.ValueKind != JsonValueKind.Number || type.Contains("integer", StringComparison.Ordinal)
                || type.Contains("number", StringComparison.Ordinal),
            $"{place} is {type}.");
        if (value.ValueKind == JsonValueKind.Object && schema.HasProperty("properties"))
        {
            Assert.All(schema.GetProperty("required").EnumerateArray(), name =>
                Assert.True(value.HasProperty(name.GetString()!), $"{place} lacks {name}."));
            foreach (var member in value.EnumerateObject())
            {
                Fits(
                    document,
                    Follow(document, schema.GetProperty("properties").GetProperty(member.Name)),
                    member.Value,
                    $"{place}, {member.Name}");
            }
        }
        else if (value.ValueKind == JsonValueKind.Array)
        {
            Assert.All(value.EnumerateArray(), item =>
                Fits(document, Follow(document, schema.GetProperty("items")), item, $"{place}[]"));
        }
    }
}
