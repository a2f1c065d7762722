using KvStore.Storage;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>Makes problem details of whatever an endpoint did not answer itself.</summary>
internal static class ErrorHandling
{
    /// <summary>Answers exceptions, unknown paths and wrong methods.</summary>
    public static void UseProblemDetails(this IApplicationBuilder app)
    {
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            ExceptionHandler = context =>
                FromException(context.Features.GetRequiredFeature<IExceptionHandlerFeature>().Error)
                    .ExecuteAsync(context),
            AllowStatusCode404Response = true,
            SuppressDiagnosticsCallback = context =>
                context.Exception is ApiException or BadHttpRequestException
                || IsClientGone(context.Exception, context.HttpContext),
        });
        app.UseStatusCodePages(page => FromStatus(page.HttpContext).ExecuteAsync(page.HttpContext));
    }

    private static ApiProblem FromException(Exception exception) => exception switch
    {
        ApiException refused => refused.Problem,
        BadHttpRequestException { StatusCode: StatusCodes.Status413PayloadTooLarge } =>
            WriteRequest.TooLarge(length: null),
        BadHttpRequestException { StatusCode: StatusCodes.Status408RequestTimeout } => new ApiProblem(
            StatusCodes.Status408RequestTimeout,
            "The request's body came too slowly to be waited for: send it again, at once."),
        BadHttpRequestException bad => new ApiProblem(
            bad.StatusCode,
            $"The request is no valid HTTP ({bad.Message.TrimEnd('.')}): mend it before you send it again."),
        ConnectionResetException =>
            new ApiProblem(StatusCodes.Status499ClientClosedRequest, "The client has closed its connection."),
        StorageException storage => ApiProblem.Unavailable(storage.Message),
        _ => new ApiProblem(StatusCodes.Status500InternalServerError, "The node failed to answer; its log says why."),
    };

    private static bool IsClientGone(Exception exception, HttpContext context) => exception is ConnectionResetException
        || (exception is OperationCanceledException or IOException && context.RequestAborted.IsCancellationRequested);

    private static ApiProblem FromStatus(HttpContext context) => context.Response.StatusCode switch
    {
        StatusCodes.Status404NotFound => LeaderRouting.NotFound,
        StatusCodes.Status405MethodNotAllowed => LeaderRouting.WrongMethod(context),
        var status => new ApiProblem(status, $"The request could not be served ({status})."),
    };
}
