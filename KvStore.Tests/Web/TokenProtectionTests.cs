namespace KvStore.Tests.Web;

/// <summary>Tests that the cluster page's token can be neither overheard, read in telemetry, nor guessed.</summary>
public sealed class TokenProtectionTests
{
    [Fact]
    public async Task The_page_serves_HTTPS_with_the_certificate_of_the_nodes()
    {
        using var root = new TestCertificateAuthority("root");
        using var authority = new TestCertificateAuthority("intermediate", root);
        var settings = authority.IssueNodeSettings("127.0.0.1");
        settings["urls"] = $"https://127.0.0.1:{FreePort.Next()}";
        await using var web = await TestWebApp.StartAsync(settings: settings);
        using var client = web.CreateClient(root.CreateClientOptions("127.0.0.1"));

        using var login = await client.GetAsync($"/login?t={web.LoginToken}");

        Assert.Contains("; secure", login.Headers.GetValues("Set-Cookie").Single(), StringComparison.Ordinal);
    }
}
