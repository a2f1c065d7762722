namespace KvStore.Client;

/// <summary>
/// The header in which a proxy reports its own check of a request's host and origin, and with which the project's
/// programs skip that check.
/// </summary>
public static class HostCheckHeader
{
    /// <summary>The header's name. Browsers do not let a page set a header with this prefix.</summary>
    public const string Name = "Sec-KvStore-Host-Check";

    /// <summary>The value for a request that no foreign web page has sent.</summary>
    public const string Passed = "passed";
}
