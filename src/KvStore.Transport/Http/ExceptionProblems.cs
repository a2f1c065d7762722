using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Transport;

/// <summary>Answers a request that has thrown with an <see cref="ApiProblem"/>, never with a stack trace.</summary>
public static class ExceptionProblems
{
    /// <summary>Adds middleware that turns exceptions into problem details.</summary>
    /// <param name="describe">Returns the problem for an exception of the application's own, or else null.</param>
    /// <param name="isReported">Returns whether an exception is reported elsewhere, and need not be logged.</param>
    public static void UseExceptionProblems(
        this IApplicationBuilder app,
        Func<Exception, ApiProblem?>? describe = null,
        Func<Exception, bool>? isReported = null)
    {
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            ExceptionHandler = HandleAsync,
            AllowStatusCode404Response = true,
            SuppressDiagnosticsCallback = context =>
                isReported?.Invoke(context.Exception) == true || IsExpected(context.Exception, context.HttpContext),
        });

        Task HandleAsync(HttpContext context)
        {
            var exception = context.Features.GetRequiredFeature<IExceptionHandlerFeature>().Error;
            return (describe?.Invoke(exception) ?? FromException(exception)).ExecuteAsync(context);
        }
    }

    // Rejected requests and clients that disconnect are not failures of the server, so they are not logged.
    private static bool IsExpected(Exception exception, HttpContext context) => exception switch
    {
        ApiException or BadHttpRequestException or ConnectionResetException => true,
        OperationCanceledException or IOException => context.RequestAborted.IsCancellationRequested,
        _ => false,
    };

    private static ApiProblem FromException(Exception exception) => exception switch
    {
        ApiException apiException => apiException.Problem,
        BadHttpRequestException { StatusCode: StatusCodes.Status413PayloadTooLarge } =>
            ApiProblem.BodyTooLarge(contentLength: null),
        BadHttpRequestException { StatusCode: StatusCodes.Status408RequestTimeout } => new ApiProblem(
            StatusCodes.Status408RequestTimeout,
            "The request body arrived too slowly. Send the request again without pauses."),
        BadHttpRequestException badRequest => new ApiProblem(
            badRequest.StatusCode,
            $"The request is not valid HTTP ({badRequest.Message.TrimEnd('.')}). Correct it before you retry."),
        ConnectionResetException =>
            new ApiProblem(StatusCodes.Status499ClientClosedRequest, "The client closed the connection."),
        _ => new ApiProblem(
            StatusCodes.Status500InternalServerError, "An internal error occurred. See the node's log for details."),
    };
}
