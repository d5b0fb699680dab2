//! The server side of a connection.

use std::io::{self, BufRead, BufReader, Read, Write};

use serde_json::Value;

use super::Message;

/// Reads a request whose body is not chunked. `None` at the end of the connection.
pub(crate) fn read_request(reader: &mut impl BufRead) -> io::Result<Option<Message>> {
    let mut lines = reader.by_ref().lines();
    let Some(first) = lines.next().transpose()? else { return Ok(None) };
    let mut words = first.split(' ').map(str::to_owned);
    let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (mut headers, mut body) = (Vec::new(), None);
    for line in lines {
        let line = line?;
        let Some((name, value)) = line.split_once(':') else { break };
        if name.eq_ignore_ascii_case("content-length") {
            body = Some(vec![0; value.trim().parse().map_err(io::Error::other)?]);
        }
        headers.push((name.to_owned(), value.trim().to_owned()));
    }
    if let Some(body) = &mut body {
        reader.read_exact(body)?;
    }
    Ok(Some(Message { method, path, headers, body }))
}

/// Responds to each request with its own JSON body, as `respond` changes it.
pub(crate) fn serve_json(
    stream: impl Read + Write,
    respond: impl Fn(&mut Value),
) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    while let Some(request) = read_request(&mut reader)? {
        let mut review: Value = serde_json::from_slice(&request.body.unwrap_or_default())?;
        respond(&mut review);
        let body = review.to_string();
        let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length:";
        reader.get_mut().write_all(format!("{head} {}\r\n\r\n{body}", body.len()).as_bytes())?;
        reader.get_mut().flush()?;
    }
    Ok(())
}
