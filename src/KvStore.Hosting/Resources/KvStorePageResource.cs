namespace Aspire.Hosting.ApplicationModel;

/// <summary>The cluster page, a web application that displays the live state of a KvStore cluster.</summary>
[AspireExport(ExposeProperties = true)]
public sealed class KvStorePageResource : ExecutableResource
{
    internal KvStorePageResource(KvStoreResource cluster, ParameterResource token, string workingDirectory)
        : base($"{cluster.Prefix}web", "dotnet", workingDirectory)
    {
        TokenParameter = token;
    }

    /// <summary>The token with which a browser logs in.</summary>
    public ParameterResource TokenParameter { get; }

    /// <summary>The page's HTTP endpoint.</summary>
    public EndpointReference HttpEndpoint => new(this, "http");

    /// <summary>The URL that logs a browser in. It contains the token.</summary>
    internal ReferenceExpression LoginLink =>
        ReferenceExpression.Create($"{HttpEndpoint.Property(EndpointProperty.Url)}/login?t={TokenParameter}");
}
