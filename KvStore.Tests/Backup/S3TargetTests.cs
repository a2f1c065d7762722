using Amazon.Runtime;
using KvStore.Backup;
using KvStore.Tests.Cli;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Backup;

/// <summary>The S3 target against scripted responses. The system tests use real servers.</summary>
public sealed class S3TargetTests : IAsyncLifetime
{
    private const string Secret = "the-secret-key";
    private const string Token = "the-session-token";

    private readonly S3Settings _settings = new("bucket", "shop/")
    {
        Endpoint = new Uri($"http://localhost:{FreePort.Next()}"),
        Credentials = new SessionAWSCredentials("id", Secret, Token),
        Timeout = TimeSpan.FromMinutes(1),
    };

    private WebApplication? _server;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        if (_server is not null)
        {
            await _server.DisposeAsync();
        }
    }

    [Fact]
    public async Task An_upload_has_the_bucket_in_its_path_and_no_chunk_framing()
    {
        var received = "";
        await ServeAsync(async http =>
            received = $"{http.Request.Path} {await new StreamReader(http.Request.Body).ReadToEndAsync()}");
        using var target = new S3Target(_settings);

        await target.PutAsync("log/1", "content"u8.ToArray(), TestRun.Token);

        Assert.Equal("/bucket/shop/log/1 content", received);
    }

    [Fact]
    public async Task Pages_are_merged_and_sorted_without_duplicates_or_folder_markers()
    {
        await ServeAsync(http => http.Response.WriteAsync(http.Request.Query["continuation-token"] == "next"
            ? FormatPage(token: null, "b", "a")
            : FormatPage(token: "next", "c", "folder/", "b")));
        using var target = new S3Target(_settings);

        Assert.Equal(["a", "b", "c"], (await target.ListAsync("", TestRun.Token)).Select(item => item.Name));
    }

    // rclone 1.73 does this when the object that a continuation token names has been deleted.
    [Fact]
    public async Task A_listing_that_the_server_starts_over_is_complete()
    {
        var pages = new Queue<string>(
            [FormatPage("a", "a"), FormatPage("b", "b"), FormatPage("a", "a"), FormatPage(token: null, "c")]);
        await ServeAsync(http => http.Response.WriteAsync(pages.Dequeue()));
        using var target = new S3Target(_settings);

        Assert.Equal(["a", "b", "c"], (await target.ListAsync("", TestRun.Token)).Select(item => item.Name));
    }

    [Fact]
    public async Task A_listing_that_does_not_advance_fails()
    {
        await ServeAsync(http => http.Response.WriteAsync(FormatPage(token: "same", "a")));
        using var target = new S3Target(_settings);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), "without a new token");
    }

    [Theory]
    [InlineData(404, "NoSuchBucket", "has no bucket 'bucket'")]
    [InlineData(403, "SignatureDoesNotMatch", "denied access (SignatureDoesNotMatch). Check AWS_ACCESS_KEY_ID")]
    [InlineData(400, "InvalidArgument", "answered 400 InvalidArgument. Received *** and ***")]
    public async Task An_error_is_explained_without_secrets(int status, string code, string expected)
    {
        await ServeAsync(http =>
        {
            http.Response.StatusCode = status;
            return http.Response.WriteAsync(
                $"<Error><Code>{code}</Code><Message>Received {Secret} and {Token}</Message></Error>");
        });
        using var target = new S3Target(_settings);

        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), expected);
    }

    [Fact]
    public async Task A_server_that_never_responds_times_out()
    {
        using var server = new SilentServer();
        using var target = new S3Target(
            _settings with { Endpoint = new Uri($"http://{server.Address}"), Timeout = TimeSpan.FromSeconds(0.5) });

        await AssertFailsAsync(target.PutAsync("object", new byte[1], TestRun.Token), "did not respond for 0.5 s");
    }

    [Fact]
    public async Task A_download_that_stalls_times_out()
    {
        await ServeAsync(async http =>
        {
            http.Response.ContentLength = 100;
            await http.Response.WriteAsync("the beginning");
            await Task.Delay(Timeout.Infinite, http.RequestAborted);
        });
        using var target = new S3Target(_settings with { Timeout = TimeSpan.FromSeconds(1) });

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

    private async Task ServeAsync(RequestDelegate respond)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        _server = builder.Build();
        _server.Urls.Add(_settings.Endpoint!.GetLeftPart(UriPartial.Authority));
        _server.Run(respond);
        await _server.StartAsync();
    }
}
