using Amazon.Runtime;
using KvStore.Backup;
using KvStore.Tests.Cli;
using Microsoft.AspNetCore.Http;

namespace KvStore.Tests.Backup;

/// <summary>The S3 target against scripted responses. The system tests use real servers.</summary>
public sealed class S3TargetTests : IAsyncDisposable
{
    private const string Secret = "the-secret-key";
    private const string Token = "the-session-token";

    private readonly ScriptedServer _server = new();

    private S3Settings Settings => new("bucket", "shop/")
    {
        // With an IP address, the SDK would put the bucket in the path whatever the settings say.
        Endpoint = new UriBuilder(_server.Url) { Host = "localhost" }.Uri,
        Credentials = new SessionAWSCredentials("id", Secret, Token),
        Timeout = TimeSpan.FromMinutes(1),
    };

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task An_upload_has_the_bucket_in_its_path_and_no_chunk_framing()
    {
        var received = "";
        await _server.StartAsync(async http =>
            received = $"{http.Request.Path} {await ScriptedServer.ReadBodyAsync(http)}");
        using var target = new S3Target(Settings);

        await target.PutAsync("log/1", "content"u8.ToArray(), TestRun.Token);

        Assert.Equal("/bucket/shop/log/1 content", received);
    }

    // Amazon S3 throttles with 503. Google Cloud Storage also asks for retries of 408 and 429.
    [Theory]
    [InlineData(503, "SlowDown")]
    [InlineData(500, "InternalError")]
    [InlineData(429, "TooManyRequests")]
    [InlineData(408, "RequestTimeout")]
    public async Task An_upload_is_repeated_whole_and_without_a_condition(int status, string code)
    {
        var received = new List<string>();
        await _server.StartAsync(async http =>
        {
            received.Add($"[{http.Request.Headers.IfNoneMatch}] {await ScriptedServer.ReadBodyAsync(http)}");
            if (received.Count == 1)
            {
                await ScriptedServer.FailAsync(http, status, code);
            }
        });
        using var target = new S3Target(Settings);

        await target.PutAsync("log/1", "a content"u8.ToArray().AsMemory(2), TestRun.Token);

        Assert.Equal(["[] content", "[] content"], received);
    }

    // Google Cloud Storage answers so, where Amazon S3 answers 204.
    [Fact]
    public async Task A_deletion_that_is_answered_with_NoSuchKey_succeeds()
    {
        var received = new List<string>();
        await _server.StartAsync(http =>
        {
            received.Add($"{http.Request.Method} {http.Request.Path}");
            return ScriptedServer.FailAsync(http, 404, "NoSuchKey");
        });
        using var target = new S3Target(Settings);

        await target.DeleteAsync("log/1", TestRun.Token);

        Assert.Equal(["DELETE /bucket/shop/log/1"], received);
    }

    [Fact]
    public async Task A_listing_continues_after_an_empty_page()
    {
        var pages = new Queue<string>([FormatPage(token: "next"), FormatPage(token: null, "a")]);
        await _server.StartAsync(http => http.Response.WriteAsync(pages.Dequeue()));
        using var target = new S3Target(Settings);

        Assert.Equal([new BackupObject("a", 1)], await target.ListAsync("", TestRun.Token));
    }

    [Fact]
    public async Task Pages_are_merged_and_sorted_without_duplicates_or_folder_markers()
    {
        await _server.StartAsync(http => http.Response.WriteAsync(http.Request.Query["continuation-token"] == "next"
            ? FormatPage(token: null, "b", "a")
            : FormatPage(token: "next", "c", "folder/", "b")));
        using var target = new S3Target(Settings);

        Assert.Equal(["a", "b", "c"], (await target.ListAsync("", TestRun.Token)).Select(item => item.Name));
    }

    // rclone 1.73 does this when the object that a continuation token names has been deleted.
    [Fact]
    public async Task A_listing_that_the_server_starts_over_is_complete()
    {
        var pages = new Queue<string>(
            [FormatPage("a", "a"), FormatPage("b", "b"), FormatPage("a", "a"), FormatPage(token: null, "c")]);
        await _server.StartAsync(http => http.Response.WriteAsync(pages.Dequeue()));
        using var target = new S3Target(Settings);

        Assert.Equal(["a", "b", "c"], (await target.ListAsync("", TestRun.Token)).Select(item => item.Name));
    }

    [Fact]
    public async Task A_listing_that_does_not_advance_fails()
    {
        await _server.StartAsync(http => http.Response.WriteAsync(FormatPage(token: "same", "a")));
        using var target = new S3Target(Settings);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), "without a new token");
    }

    [Theory]
    [InlineData(404, "NoSuchBucket", "has no bucket 'bucket'")]
    [InlineData(403, "SignatureDoesNotMatch", "denied access (SignatureDoesNotMatch). Check AWS_ACCESS_KEY_ID")]
    [InlineData(400, "InvalidArgument", "answered 400 InvalidArgument. Received *** and ***")]
    public async Task An_error_is_explained_without_secrets(int status, string code, string expected)
    {
        await _server.StartAsync(
            http => ScriptedServer.FailAsync(http, status, code, $"Received {Secret} and {Token}"));
        using var target = new S3Target(Settings);

        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), expected);
        await AssertFailsAsync(target.DeleteAsync("object", TestRun.Token), expected);
    }

    [Fact]
    public async Task A_server_that_never_responds_times_out()
    {
        using var server = new SilentServer();
        using var target = new S3Target(
            Settings with { Endpoint = new Uri($"http://{server.Address}"), Timeout = TimeSpan.FromSeconds(0.5) });

        await AssertFailsAsync(target.PutAsync("object", new byte[1], TestRun.Token), "did not respond for 0.5 s");
    }

    [Fact]
    public async Task A_download_that_stalls_times_out()
    {
        await _server.StartAsync(ScriptedServer.StallAsync);
        using var target = new S3Target(Settings with { Timeout = TimeSpan.FromSeconds(1) });

        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), "did not respond for 1 s");
    }

    private static string FormatPage(string? token, params string[] names)
    {
        var contents = names.Select(name => $"<Contents><Key>shop/{name}</Key><Size>1</Size></Contents>");
        var continuation = token is null
            ? ""
            : $"<IsTruncated>true</IsTruncated><NextContinuationToken>{token}</NextContinuationToken>";
        return $"<ListBucketResult>{continuation}{string.Concat(contents)}</ListBucketResult>";
    }

    private static async Task AssertFailsAsync(Task operation, string expected)
    {
        var error = await Assert.ThrowsAsync<BackupTargetException>(() => operation);
        Assert.Contains("s3://bucket/shop", error.Message, StringComparison.Ordinal);
        Assert.Contains(expected, error.Message, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, error.ToString(), StringComparison.Ordinal);
        Assert.DoesNotContain(Token, error.ToString(), StringComparison.Ordinal);
    }
}
