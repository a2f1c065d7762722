using System.Net;
using Azure.Core;
using Azure.Core.Pipeline;
using Azure.Identity;
using KvStore.Backup;
using KvStore.Tests.Cli;
using Microsoft.AspNetCore.Http;

namespace KvStore.Tests.Backup;

/// <summary>The Azure target against scripted responses. The system tests use Azurite.</summary>
public sealed class AzureBlobTargetTests : IAsyncDisposable
{
    private const string Key = "dGhlLWFjY291bnQta2V5";
    private const string Signature = "the+signature=";

    private readonly ScriptedServer _server = new();

    private AzureBlobSettings Settings =>
        Parse($"AccountName=account;AccountKey={Key};BlobEndpoint={_server.Url}/account");

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    // With a condition, the retry of an upload that had succeeded would fail.
    [Theory]
    [InlineData(503, "ServerBusy")]
    [InlineData(500, "OperationTimedOut")]
    public async Task An_upload_is_repeated_whole_and_without_a_condition(int status, string code)
    {
        var received = new List<string>();
        await _server.StartAsync(async http =>
        {
            var body = await ScriptedServer.ReadBodyAsync(http);
            received.Add($"{http.Request.Path} [{http.Request.Headers.IfNoneMatch}] {body}");
            http.Response.StatusCode = 201;
            if (received.Count < 3)
            {
                await ScriptedServer.FailAsync(http, status, code);
            }
        });
        using var target = new AzureBlobTarget(Settings);

        await target.PutAsync("log/1", "a content"u8.ToArray().AsMemory(2), TestRun.Token);

        Assert.Equal(Enumerable.Repeat("/account/backups/shop/log/1 [] content", 3), received);
    }

    [Fact]
    public async Task A_listing_continues_after_an_empty_page_and_leaves_out_directories()
    {
        await _server.StartAsync(http => http.Response.WriteAsync($"{http.Request.Query["marker"]}" switch
        {
            "" => FormatPage(nextMarker: "second", FormatBlob("c")),
            "second" => FormatPage(nextMarker: "third"),
            _ => FormatPage(nextMarker: "", FormatBlob("a", FormatDirectoryMetadata(http)), FormatBlob("a/b")),
        }));
        using var target = new AzureBlobTarget(Settings);

        Assert.Equal([new("a/b", 7), new BackupObject("c", 7)], await target.ListAsync("", TestRun.Token));

        static string FormatDirectoryMetadata(HttpContext http) =>
            "metadata".Equals(http.Request.Query["include"], StringComparison.OrdinalIgnoreCase)
                ? "<Metadata><hdi_isfolder>true</hdi_isfolder></Metadata>"
                : "";
    }

    [Fact]
    public async Task A_listing_whose_second_page_fails_is_not_returned_in_part()
    {
        await _server.StartAsync(http => http.Request.Query.ContainsKey("marker")
            ? ScriptedServer.FailAsync(http, 503, "ServerBusy")
            : http.Response.WriteAsync(FormatPage(nextMarker: "second", FormatBlob("a"))));
        using var target = new AzureBlobTarget(Settings);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), "is throttling requests");
    }

    [Fact]
    public async Task A_missing_blob_is_null_and_deleting_it_succeeds()
    {
        await _server.StartAsync(http => ScriptedServer.FailAsync(http, 404, "BlobNotFound"));
        using var target = new AzureBlobTarget(Settings);

        await target.DeleteAsync("object", TestRun.Token);

        Assert.Null(await target.GetAsync("object", TestRun.Token));
    }

    [Theory]
    [InlineData(404, "ContainerNotFound", "has no container 'backups'")]
    [InlineData(403, "AuthenticationFailed", "denied access (AuthenticationFailed). Check the key in AZURE_STORAGE_")]
    [InlineData(409, "BlobArchived", "answered 409 BlobArchived. Received ***")]
    public async Task An_error_is_explained_without_secrets(int status, string code, string expected)
    {
        await _server.StartAsync(http => ScriptedServer.FailAsync(http, status, code, $"Received {Key}"));
        using var target = new AzureBlobTarget(Settings);

        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), expected);
        await AssertFailsAsync(target.DeleteAsync("object", TestRun.Token), expected);
    }

    [Fact]
    public async Task A_SAS_is_sent_but_not_shown()
    {
        await _server.StartAsync(http =>
        {
            var quote = WebUtility.HtmlEncode($"{http.Request.Query["sig"]} in {http.Request.QueryString}");
            return ScriptedServer.FailAsync(http, 400, "InvalidUri", quote);
        });
        using var target = new AzureBlobTarget(
            Parse($"{_server.Url}/account/backups?sv=2025-11-05&sp=rl&sig={Uri.EscapeDataString(Signature)}"));

        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), "InvalidUri. *** in ?");
    }

    [Fact]
    public async Task An_identity_sends_its_token_and_is_told_which_role_it_lacks()
    {
        using var handler = new DenyingHandler();
        using var target = new AzureBlobTarget(Parse("https://127.0.0.1/account") with
        {
            CreateIdentity = () => DelegatedTokenCredential.Create((request, _) =>
                new AccessToken($"for-{new Uri(request.Scopes.Single()).Host}", DateTimeOffset.MaxValue)),
            Transport = new HttpClientTransport(handler),
        });

        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), "the role Storage Blob Data Contributor");
        Assert.Equal("/account/backups/shop/object Bearer for-storage.azure.com", handler.Received);
    }

    [Fact]
    public async Task Without_an_identity_the_error_names_the_ways_to_sign_in()
    {
        using var handler = new DenyingHandler();
        using var target = new AzureBlobTarget(Parse("https://127.0.0.1/account") with
        {
            CreateIdentity = () =>
                DelegatedTokenCredential.Create((_, _) => throw new CredentialUnavailableException("No token file.")),
            Transport = new HttpClientTransport(handler),
        });

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), "Provide a workload identity, run 'az login'");
    }

    [Fact]
    public async Task A_refused_connection_is_explained()
    {
        using var target = new AzureBlobTarget(Settings);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), $"the connection to {_server.Url} failed");
    }

    [Fact]
    public async Task A_server_that_never_responds_times_out()
    {
        using var server = new SilentServer();
        var settings = Parse($"AccountName=account;AccountKey={Key};BlobEndpoint=http://{server.Address}/account");
        using var target = new AzureBlobTarget(settings with { Timeout = TimeSpan.FromSeconds(0.5) });

        await AssertFailsAsync(target.PutAsync("object", new byte[1], TestRun.Token), "did not respond for 0.5 s");
    }

    [Fact]
    public async Task A_download_that_stalls_times_out()
    {
        await _server.StartAsync(ScriptedServer.StallAsync);
        using var target = new AzureBlobTarget(Settings with { Timeout = TimeSpan.FromSeconds(1) });

        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), "did not respond for 1 s");
    }

    private static AzureBlobSettings Parse(string connectionString)
    {
        var account = AzureStorageAccount.Parse(connectionString, "backups");
        return new(account, "backups", "shop/", CreateIdentity: () => throw new UnreachableException())
        {
            RetryDelay = TimeSpan.FromMilliseconds(1),
            Timeout = TimeSpan.FromMinutes(1),
        };
    }

    private static string FormatPage(string nextMarker, params string[] blobs) => $"""
        <EnumerationResults ServiceEndpoint="" ContainerName="backups">
        <Blobs>{string.Concat(blobs)}</Blobs><NextMarker>{nextMarker}</NextMarker></EnumerationResults>
        """;

    private static string FormatBlob(string name, string metadata = "") =>
        $"<Blob><Name>shop/{name}</Name><Properties><Content-Length>7</Content-Length></Properties>{metadata}</Blob>";

    private static async Task AssertFailsAsync(Task operation, string expected)
    {
        var error = await Assert.ThrowsAsync<BackupTargetException>(() => operation);
        Assert.Contains("azblob://backups/shop", error.Message, StringComparison.Ordinal);
        Assert.True(error.Message.Contains(expected, StringComparison.Ordinal), error.Message);
        Assert.DoesNotContain(Key, error.ToString(), StringComparison.Ordinal);
        Assert.DoesNotContain("signature", error.ToString(), StringComparison.Ordinal);
    }

    // The SDK sends a token only to an https URL, so this answers in place of a server with a certificate.
    private sealed class DenyingHandler : HttpMessageHandler
    {
        public string? Received { get; private set; }

        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Received = $"{request.RequestUri!.AbsolutePath} {request.Headers.Authorization}";
            return Task.FromResult(new HttpResponseMessage(HttpStatusCode.Forbidden)
            {
                Headers = { { "x-ms-error-code", "AuthorizationPermissionMismatch" } },
            });
        }
    }
}
