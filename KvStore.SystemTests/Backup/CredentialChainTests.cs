using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace KvStore.SystemTests.Backup;

/// <summary>
/// Settings that the AWS SDK finds by itself. It reads the process's environment, so the tool runs as a process.
/// </summary>
public sealed class CredentialChainTests(RcloneServer server) : IClassFixture<RcloneServer>, IDisposable
{
    // The tool says this only after a successful listing.
    private const string Authenticated = "holds no backups";

    private readonly TemporaryFolder _home = new();

    public void Dispose() => _home.Dispose();

    [Fact]
    public async Task A_web_identity_token_is_exchanged_for_credentials_as_on_Kubernetes()
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        await using var tokenService = builder.Build();
        var url = $"http://127.0.0.1:{FreePort.Next()}";
        tokenService.Urls.Add(url);
        tokenService.Run(async http =>
        {
            Assert.Equal("the-token", (await http.Request.ReadFormAsync())["WebIdentityToken"]);
            await http.Response.WriteAsync($"""
                <AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
                <AccessKeyId>{S3Server.AccessKeyId}</AccessKeyId>
                <SecretAccessKey>{S3Server.SecretAccessKey}</SecretAccessKey>
                <SessionToken>session</SessionToken><Expiration>{DateTime.UtcNow.AddHours(1):O}</Expiration>
                </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>
                """);
        });
        await tokenService.StartAsync(TestRun.Token);

        await AssertListFailsAsync(
            Authenticated,
            ("AWS_WEB_IDENTITY_TOKEN_FILE", await WriteFileAsync("token", "the-token")),
            ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/kvstore"),
            ("AWS_ENDPOINT_URL_STS", url));
    }

    [Fact]
    public async Task A_profile_provides_the_key_and_the_endpoint()
    {
        var config = await WriteFileAsync("config", $"""
            [profile backups]
            aws_access_key_id = {S3Server.AccessKeyId}
            aws_secret_access_key = {S3Server.SecretAccessKey}
            endpoint_url = {server.Variables["AWS_ENDPOINT_URL"]}
            """);

        await AssertListFailsAsync(
            Authenticated, ("AWS_CONFIG_FILE", config), ("AWS_PROFILE", "backups"), ("AWS_ENDPOINT_URL", null));
    }

    // A proxy on this machine learns where the tool connects, and nothing leaves the machine.
    [Theory]
    [InlineData("eu-central-1", "eu-central-1")]
    [InlineData("", "us-east-1")]
    public async Task An_empty_endpoint_means_Amazon_S3(string region, string expectedRegion)
    {
        using var proxy = new TcpListener(IPAddress.Loopback, FreePort.Next());
        proxy.Start();
        var list = AssertListFailsAsync(
            "the connection to S3 failed",
            ("https_proxy", $"http://{proxy.LocalEndpoint}"),
            ("AWS_ENDPOINT_URL", ""),
            ("AWS_REGION", region),
            ("AWS_ACCESS_KEY_ID", S3Server.AccessKeyId),
            ("AWS_SECRET_ACCESS_KEY", S3Server.SecretAccessKey));
        var accept = proxy.AcceptTcpClientAsync(TestRun.Token).AsTask();
        await await Task.WhenAny(list, accept);

        using (var connection = await accept)
        {
            proxy.Stop();
            var request = await new StreamReader(connection.GetStream()).ReadLineAsync(TestRun.Token);
            Assert.Equal($"CONNECT {StorageServer.Bucket}.s3.{expectedRegion}.amazonaws.com:443 HTTP/1.1", request);
        }

        await list;
    }

    [Fact]
    public Task Without_credentials_the_error_names_the_variables() =>
        AssertListFailsAsync("no AWS credentials were found. Set AWS_ACCESS_KEY_ID");

    private async Task<string> WriteFileAsync(string name, string content)
    {
        var path = Path.Combine(_home.Path, name);
        await File.WriteAllTextAsync(path, content);
        return path;
    }

    // The variables that a test does not set are empty, as docker-compose.yml leaves them.
    private async Task AssertListFailsAsync(string expected, params (string Name, string? Value)[] overrides)
    {
        var variables = new Dictionary<string, string>(server.Variables)
        {
            ["HOME"] = _home.Path,
            ["AWS_EC2_METADATA_DISABLED"] = "true",
            ["AWS_REGION"] = "",
            ["AWS_ACCESS_KEY_ID"] = "",
            ["AWS_SECRET_ACCESS_KEY"] = "",
            ["AWS_SESSION_TOKEN"] = "",
        };
        foreach (var (name, value) in overrides)
        {
            variables.Remove(name);
            if (value is not null)
            {
                variables[name] = value;
            }
        }

        var result = await PublishedTool.RunAsync(variables, "backup", "list", "--url", server.CreateUrl());

        Assert.True(result.Error.Contains(expected, StringComparison.Ordinal), $"{result}");
    }
}
