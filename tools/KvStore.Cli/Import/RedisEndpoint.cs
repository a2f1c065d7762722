using System.CommandLine.Parsing;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Import;

/// <summary>How to connect to a Redis server, a Valkey server or a KvStore node.</summary>
/// <param name="Address">A URL such as <c>redis://user:password@host:6379/0</c>. <c>rediss</c> selects TLS.</param>
/// <param name="Certificates">Certificate authorities to trust in addition to the system's, or null for none.</param>
internal sealed record RedisEndpoint(Uri Address, Certificates? Certificates)
{
    public const string TlsScheme = "rediss";

    /// <summary>What is easy to get wrong in an address, for an error message.</summary>
    public const string AddressHint = "It takes no ?options, and special characters in a password are percent-encoded.";

    private const string PlainScheme = "redis";
    private const int DefaultPort = 6379;

    public string Host => Address.Host;

    public int Port => Address.Port > 0 ? Address.Port : DefaultPort;

    public bool UsesTls => Address.Scheme == TlsScheme;

    /// <summary>The database number in the URL's path, or null if there is none.</summary>
    public int? Database => ParseDatabase(Address);

    /// <summary>The arguments of <c>AUTH</c>: a user name and a password, only a password, or nothing.</summary>
    public string[] Credentials =>
        [.. Address.UserInfo.Split(':', 2).Where(part => part.Length > 0).Select(Uri.UnescapeDataString)];

    /// <summary>Parses a Redis URL whose scheme is optional. Returns null if the text is not one.</summary>
    public static Uri? ParseAddress(string text)
    {
        var url = text.Contains("://", StringComparison.Ordinal) ? text : $"{PlainScheme}://{text}";
        if (url.StartsWith("valkey", StringComparison.OrdinalIgnoreCase))
        {
            url = PlainScheme + url["valkey".Length..];
        }

        var isValid = Uri.TryCreate(url, UriKind.Absolute, out var address)
            && address is { Scheme: PlainScheme or TlsScheme, Host.Length: > 0, Query: "", Fragment: "" }
            && (address.AbsolutePath is "" or "/" || ParseDatabase(address) is not null);
        return isValid ? address : null;
    }

    /// <summary>Creates the endpoint for a text that <see cref="ParseAddress"/> accepts.</summary>
    public static RedisEndpoint Create(string text, CliContext context)
    {
        var address = ParseAddress(text)!;
        return new RedisEndpoint(address, address.Scheme == TlsScheme ? context.GetCertificates() : null);
    }

    /// <summary>Validates <c>--to</c>. The error does not repeat the address, which may contain a password.</summary>
    public static void ValidateTarget(OptionResult result)
    {
        if (result.Tokens is [var token] && ParseAddress(token.Value) is null)
        {
            result.AddError(
                "--to must be a Redis address such as localhost:6380 or rediss://:password@host:6379[/0]. "
                + AddressHint);
        }
    }

    /// <summary>Returns the endpoint of another node that has the same credentials and TLS settings.</summary>
    public RedisEndpoint WithHost(string host, int port)
    {
        // UriBuilder refuses a password without a user name, so it only formats the host, which may need brackets.
        var authority = new UriBuilder(Address.Scheme, host, port).Uri.Authority;
        var address = new Uri($"{Address.Scheme}://{Address.UserInfo}@{authority}{Address.AbsolutePath}");
        return this with { Address = address };
    }

    /// <summary>Returns the host and port. Messages use this form because it omits the password.</summary>
    public override string ToString() => $"{Host}:{Port}";

    private static int? ParseDatabase(Uri address) =>
        int.TryParse(address.AbsolutePath.Trim('/'), NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            ? number
            : null;
}
