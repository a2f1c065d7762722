using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>Converts the values of environment variables and arguments to the text of a Compose file.</summary>
/// <param name="formatParameter">Returns the variable for a parameter, or for its URI encoding if given true.</param>
internal sealed class ComposeValues(Func<ParameterResource, bool, string> formatParameter)
{
    private const int AspNetCorePort = 8080;

    /// <summary>Returns the port on which an endpoint listens inside its container.</summary>
    public static int GetTargetPort(IResource resource, EndpointAnnotation endpoint) =>
        resource.ResolveEndpoints().Single(resolved => resolved.Endpoint == endpoint).TargetPort.Value
        ?? AspNetCorePort;

    /// <summary>Aspire gives every web project an HTTPS endpoint, but its container has no certificate.</summary>
    public static bool IsServed(IResource resource, EndpointAnnotation endpoint) =>
        endpoint.UriScheme != "https" || !resource.HasAnnotationOfType<IProjectMetadata>();

    /// <exception cref="NotSupportedException">A Compose file cannot express the value.</exception>
    public string Format(object? value, bool isInUri = false) => value switch
    {
        null => "",
        string text => ComposeText.Escape(isInUri ? Uri.EscapeDataString(text) : text),
        bool flag => flag ? "true" : "false",
        IFormattable number => Format(number.ToString(null, CultureInfo.InvariantCulture), isInUri),
        ComposeText text => text.ValueExpression,
        ParameterResource parameter => formatParameter(parameter, isInUri),
        EndpointReference endpoint => Format(endpoint.Property(EndpointProperty.Url), isInUri),
        EndpointReferenceExpression property => Format(GetValue(property), isInUri),
        ConnectionStringReference reference => Format(reference.ConnectionStringExpression, isInUri),
        IResourceWithConnectionString resource => Format(resource.ConnectionStringExpression, isInUri),
        IResourceBuilder<IResource> builder => Format(builder.Resource, isInUri),
        ReferenceExpression { IsConditional: true } choice => Format(Choose(choice), isInUri),
        ReferenceExpression expression when !isInUri => FormatExpression(expression),
        _ => throw new NotSupportedException(
            $"uses a value of type {value.GetType().Name}. Pass it with AddParameter or AddConnectionString instead."),
    };

    private static string GetValue(EndpointReferenceExpression expression)
    {
        var resource = expression.Endpoint.Resource;
        var endpoint = expression.Endpoint.EndpointAnnotation;
        if (resource.IsExcludedFromPublish())
        {
            throw new NotSupportedException(
                $"refers to '{resource.Name}', which is not published. Add that reference only in run mode.");
        }

        if (!IsServed(resource, endpoint))
        {
            throw new NotSupportedException(
                $"uses an HTTPS endpoint of '{resource.Name}', which has no certificate. Use an HTTP endpoint.");
        }

        var port = GetTargetPort(resource, endpoint);
        return expression.Property switch
        {
            EndpointProperty.Url => $"{endpoint.UriScheme}://{resource.Name}:{port}",
            EndpointProperty.Host or EndpointProperty.IPV4Host => resource.Name,
            EndpointProperty.Port or EndpointProperty.TargetPort => $"{port}",
            EndpointProperty.HostAndPort => $"{resource.Name}:{port}",
            EndpointProperty.Scheme => endpoint.UriScheme,
            EndpointProperty.TlsEnabled => $"{endpoint.TlsEnabled}",
            _ => throw new NotSupportedException($"uses an endpoint's {expression.Property}. Pass a string instead."),
        };
    }

    private ReferenceExpression? Choose(ReferenceExpression choice)
    {
        var condition = Format(choice.Condition);
        if (condition.Contains("${", StringComparison.Ordinal))
        {
            throw new NotSupportedException("has a condition on a parameter. Make the whole value a parameter.");
        }

        var isMatch = condition.Equals(choice.MatchValue, StringComparison.OrdinalIgnoreCase);
        return isMatch ? choice.WhenTrue : choice.WhenFalse;
    }

    private string FormatExpression(ReferenceExpression expression)
    {
        var values = expression.ValueProviders
            .Select((value, index) => Format(value, isInUri: expression.StringFormats[index] is not null))
            .ToArray<object>();
        return string.Format(CultureInfo.InvariantCulture, ComposeText.Escape(expression.Format), values);
    }
}
