mod epoch;
mod inspection;
mod properties;
mod traces;
